// The permission for a real-time policy, by the files of /proc.
import { expect, test } from 'vitest'
import { mayUseRealtime } from '../../../../../src/daemon/backend/userspace/realtime.ts'

const limit = (soft: string) => `Max nice priority  0  0\nMax realtime priority     ${soft}      99      \n`
const PLAIN = { limits: limit('0'), status: 'CapEff:\t0000000000003000\n', uid_map: '   0   0 4294967295\n' }
const SYS_NICE = 'CapEff:\t0000000000803000\n'

test.each([
  ['the rights of the unit', {}, false],
  ['CAP_SYS_NICE', { status: SYS_NICE }, true],
  ['CAP_SYS_NICE on a kernel without user namespaces', { status: SYS_NICE, uid_map: '' }, true],
  ['CAP_SYS_NICE in a user namespace', { status: SYS_NICE, uid_map: '0 100000 65536\n' }, false],
  ['a limit of 1', { limits: limit('1') }, true],
  ['no limit', { limits: limit('unlimited') }, true],
])('with %s', (_, changed, expected) => {
  const files: Record<string, string> = { ...PLAIN, ...changed }
  expect(mayUseRealtime((name) => files[name]!)).toBe(expected)
})
