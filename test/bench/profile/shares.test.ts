// The parts of a profile.
import { expect, test } from 'vitest'
import { profileShares } from '../../../bench/profile/shares.ts'

const kernel = (name: string) => `ffffffff81000000 ${name} ([kernel.kallsyms])`
const sample = (pid: number, ...stack: string[]) => `  ${pid} \n${stack.map((frame) => `\t${frame}\n`).join('')}\n`

test('a sample counts for its process and its system call', () => {
  const samples = [
    sample(7, kernel('napi_poll'), kernel('__x64_sys_sendmmsg')),
    sample(8, kernel('napi_poll'), kernel('__x64_sys_sendmmsg')),
    sample(7, '7f00 [unknown] (/tmp/perf-7.map)'),
    sample(7, '7f00 read (/usr/lib/libc.so.6)', '7f00 [unknown] (/tmp/perf-7.map)'),
    sample(0, kernel('default_idle'), kernel('do_idle')),
  ]
  expect(Object.entries(profileShares(samples.join(''), [7])).filter(([, percent]) => percent > 0)).toEqual([
    ['daemons: kernel, in sendmmsg', 20],
    ['daemons: JavaScript and wasm', 20],
    ['daemons: Node, koffi, libc', 20],
    ['load generators and all other tasks', 20],
    ['idle', 20],
  ])
})
