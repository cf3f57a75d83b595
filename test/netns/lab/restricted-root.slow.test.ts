// The lab for a root who lacks something: sbin in PATH as after a plain `su`, or what a container withholds.
// @module-tag daemon
import { expect, onTestFinished, test } from 'vitest'
import { attempt, run } from '../../../src/host/command.ts'
import { existingNamespaces, tearDown } from '../../../src/learn/lab/lifecycle.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'

const LIMIT = { timeoutMs: 120_000 }
const NO_TUN = 'mount -t tmpfs tmpfs /dev/net'
const READ_ONLY_PROC_SYS = 'mount --bind -o ro /proc/sys /proc/sys'
const READ_ONLY_SYS = 'mount -o remount,bind,ro /sys'
const NO_CAPABILITIES = ['setpriv', '--bounding-set=-net_admin,-sys_admin', '--inh-caps=-net_admin,-sys_admin']

function withMounts(...mounts: string[]): string[] {
  return ['unshare', '--mount', 'sh', '-ec', `${mounts.join('\n')}\nexec "$@"`, 'sh']
}

test.each([
  {
    container: 'without options',
    start: [...withMounts(NO_TUN, READ_ONLY_PROC_SYS, READ_ONLY_SYS), ...NO_CAPABILITIES],
    causes: 'root lacks CAP_NET_ADMIN and CAP_SYS_ADMIN, /proc/sys is read-only, /dev/net/tun cannot be opened',
  },
  {
    container: 'with the device and the capabilities',
    start: withMounts(READ_ONLY_PROC_SYS, READ_ONLY_SYS),
    causes: 'here: /proc/sys is read-only\n',
  },
])('the demo in a container $container prints one remedy, and builds nothing', async ({ start, causes }) => {
  const { exitCode, stderr } = await attempt(
    [...start, ...flannelette('lab', 'demo', '--once', '--name', 'boxed')],
    LIMIT,
  )
  expect(exitCode).not.toBe(0)
  expect(stderr).toContain(causes)
  expect(stderr).toMatch(/^flannelette: .*\n {2}.*--privileged.*\n( {2}.*\n)+$/)
  expect(stderr).toContain('flannelette playground --write')
  expect(existingNamespaces('boxed')).toEqual([])
})

test('without sbin in PATH, daemons and commands find bridge and nft', async () => {
  const afterSu = (...words: string[]) => run(['env', 'PATH=/usr/bin:/bin', ...flannelette(...words)], LIMIT)
  onTestFinished(async () => void (await tearDown('su')))
  await afterSu('lab', 'up', '--name', 'su', '--hosts', '2', '--pods', '1', '--auto', 'host2')
  const log = await afterSu('lab', 'logs', '--name', 'su')
  expect(log).not.toMatch(/program \S+ is missing/)
  expect(await afterSu('lab', 'exec', '--name', 'su', 'host1', '--', 'nft', '--version')).toContain('nftables')
})
