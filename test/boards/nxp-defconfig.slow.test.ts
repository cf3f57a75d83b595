// A board whose kernel has NAT, xt_mark and bridge netfilter, but no xt_comment.
import { test } from 'vitest'
import { expectLifeOn } from '../support/boards/board-life.ts'
import { NXP_DEFCONFIG } from '../support/boards/boards.ts'

test("a node lives on the modules of NXP's arm64 defconfig", (context) => expectLifeOn(NXP_DEFCONFIG, context))
