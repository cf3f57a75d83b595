// Which functions of the C library the dataplane calls.
import { expect, test } from 'vitest'
import { textOf } from '../../../support/rules/source-tree.ts'

/** In musl the first always fails, and the others do not hand the batch to the kernel as it is. */
const UNFIT_IN_MUSL = ['sched_setscheduler', 'sendmmsg', 'recvmmsg']

test('no function is declared that musl implements otherwise than as its system call', () => {
  const prototypes = textOf('dataplane/io/linux/libc.ts').matchAll(/declare\('[^'(]*?(\w+)\(/g)
  const declared = [...prototypes].map(([, name]) => name!)
  expect(declared).toContain('syscall')
  expect(declared.filter((name) => UNFIT_IN_MUSL.includes(name))).toEqual([])
})
