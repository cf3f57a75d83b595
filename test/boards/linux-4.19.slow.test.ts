// An imitated kernel that has UDP_SEGMENT but no UDP_GRO, with the programs of Debian 11.
import { test } from 'vitest'
import { expectLifeOn } from '../support/boards/board-life.ts'
import { oldKernelBoard } from '../support/boards/boards.ts'

test('a node lives on an imitation of Linux 4.19', (context) => expectLifeOn(oldKernelBoard(19), context))
