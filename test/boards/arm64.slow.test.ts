// A small arm64 board: Debian 13 with the modules of NXP's defconfig and iptables-nft.
import { test } from 'vitest'
import { expectLifeOn } from '../support/boards/board-life.ts'
import { ARM64_BOARD } from '../support/boards/boards.ts'

test('a node lives on arm64 with 256 MiB, installed from the .deb', (context) => expectLifeOn(ARM64_BOARD, context))
