// A board whose kernel has legacy iptables with NAT, but no xt_comment, xt_mark, nf_tables or bridge netfilter.
import { test } from 'vitest'
import { expectLifeOn } from '../support/boards/board-life.ts'
import { MAINLINE_DEFCONFIG } from '../support/boards/boards.ts'

test("a node lives on the modules of mainline's arm64 defconfig", (context) =>
  expectLifeOn(MAINLINE_DEFCONFIG, context))
