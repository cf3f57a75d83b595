// The message for each way in which a system forbids a lab without root.
import { expect, test } from 'vitest'
import { namespaceRefusal } from '../../../../src/learn/lab/user-blockers.ts'

const PERMISSIVE = {
  'sys/user/max_user_namespaces': '500\n',
  'sys/user/max_net_namespaces': '4\n',
  'sys/user/max_mnt_namespaces': '600\n',
  'sys/kernel/unprivileged_userns_clone': '1\n',
  'self/status': 'Seccomp:\t0\n',
  'self/uid_map': '0 0 4294967295\n',
}
const FULL = 'unshare: unshare failed: No space left on device\n'
const REFUSED = 'unshare: unshare failed: Operation not permitted\n'
const NO_CAPABILITY = 'unshare: write failed /proc/self/uid_map: Operation not permitted\n'
const APPARMOR = { 'sys/kernel/apparmor_restrict_unprivileged_userns': '1\n' }
const SECCOMP = { 'self/status': 'Seccomp:\t2\n' }

test.each<[RegExp, string, Record<string, string>]>([
  [/is 0\b.*`sysctl -w user.max_user_namespaces=10000`/, FULL, { 'sys/user/max_user_namespaces': '0\n' }],
  [/is 0\b.*`sysctl -w user.max_net_namespaces=10000`/, FULL, { 'sys/user/max_net_namespaces': '0\n' }],
  [/a limit of namespaces is reached.* user.max_net_namespaces is 4,/, FULL, {}],
  [/sysctl -w kernel.unprivileged_userns_clone=1`/, REFUSED, { 'sys/kernel/unprivileged_userns_clone': '0\n' }],
  [/sysctl -w kernel.apparmor_restrict_unprivileged_userns=0`/, NO_CAPABILITY, APPARMOR],
  [/sysctl -w kernel.apparmor_restrict_unprivileged_userns=0`/, NO_CAPABILITY, { ...APPARMOR, ...SECCOMP }],
  [/a seccomp filter is active/, REFUSED, SECCOMP],
  [/a seccomp filter is active/, REFUSED, { ...APPARMOR, ...SECCOMP }],
  [/CONFIG_USER_NS/, 'unshare: unshare failed: Invalid argument\n', { 'self/uid_map': '' }],
  [/Operation not permitted.* chroot/, REFUSED, {}],
])('says %s', (message, stderr, changes) => {
  const files: Record<string, string> = { ...PERMISSIVE, ...changes }
  const error = namespaceRefusal(stderr, (path) => files[path.replace('/proc/', '')] ?? '')
  expect(error.oneLine).toMatch(message)
  expect(error.code).toBe('not-permitted')
})
