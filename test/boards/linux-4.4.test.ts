// The oldest kernel that is imitated, with the programs of Debian 11.
import { test } from 'vitest'
import { expectLifeOn } from '../support/boards/board-life.ts'
import { oldKernelBoard } from '../support/boards/boards.ts'

test('a node lives on an imitation of Linux 4.4', (context) => expectLifeOn(oldKernelBoard(4), context))
