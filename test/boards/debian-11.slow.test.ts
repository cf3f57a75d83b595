// The oldest Debian that installs the .deb, on its own Linux 5.10 without vxlan.
import { test } from 'vitest'
import { expectLifeOn } from '../support/boards/board-life.ts'
import { DEBIAN_11_BOARD } from '../support/boards/boards.ts'

test('a node lives on Debian 11', (context) => expectLifeOn(DEBIAN_11_BOARD, context))
