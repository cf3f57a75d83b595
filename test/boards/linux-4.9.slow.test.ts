// An imitated kernel that has no UDP_SEGMENT and does not describe a TUN, with the programs of Debian 11.
import { test } from 'vitest'
import { expectLifeOn } from '../support/boards/board-life.ts'
import { oldKernelBoard } from '../support/boards/boards.ts'

test('a node lives on an imitation of Linux 4.9', (context) => expectLifeOn(oldKernelBoard(9), context))
