// The firewall rules of a node in iptables and in nftables mode: their listing, what they do to packets, and how the daemon
// restores them when another process deletes them.
import { setTimeout as pause } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { signal, waitGone } from '../../../src/host/process.ts'
import { hostFiles } from '../../../src/learn/lab/lab-state.ts'
import { filterListing, IPV4, IPV6, natListing, nftListing } from '../../support/host/firewall-listings.ts'
import { flannelette, withEmptyRegistry } from '../../support/lab/daemon-under-test.ts'
import { trafficTests } from '../../support/lab/lab-firewall.ts'
import {
  eventsOf,
  killDaemon,
  labUnderTest,
  linesOn,
  outputOn,
  subnetFileOf,
} from '../../support/lab/lab-under-test.ts'
import { seenSource } from '../../support/lab/seen-source.ts'

const RESYNC_MS = 1000
/** A stop with --on-exit=remove must take at most 5 s; the limit is three times that. */
const STOPPED_MS = 15_000
const MASQ = '-m comment --comment "flanneld masq"'
const OPTIONS = { hosts: 2, pods: 1, kernel: ['host2'], ipv6: true }
const ARGUMENTS = ['--ip-masq', '--iptables-resync=1']

describe('in iptables mode', () => {
  const lab = labUnderTest({ ...OPTIONS, name: 'fwipt', daemonArguments: ARGUMENTS })
  const list = (program: string, table: string) => linesOn(lab(), 'host1', program, '-t', table, '-S')
  const onHost = (...argv: string[]) => outputOn(lab(), 'host1', ...argv)
  const nat = natListing(IPV4)
  const filter = filterListing(IPV4)
  const listsNat = (expected: string[]) => expect.poll(() => list('iptables', 'nat')).toEqual(expected)

  test('the tables of both families list our rules in their order, and nothing else', async () => {
    expect(await list('iptables', 'nat')).toEqual(nat)
    expect(await list('iptables', 'filter')).toEqual(filter)
    expect(await list('ip6tables', 'nat')).toEqual(natListing(IPV6))
    expect(await list('ip6tables', 'filter')).toEqual(filterListing(IPV6))
    expect(await onHost('nft', 'list', 'tables')).not.toMatch(/flannel-ipv[46]$/m)
    expect(subnetFileOf(lab(), 'host1')).toContain('\nFLANNEL_IPMASQ=true\n')
  })

  trafficTests(lab)

  test('pods reach each other through a host whose policy drops forwarded packets', async () => {
    await onHost('iptables', '-P', 'FORWARD', 'DROP')
    const one = lab().endpoint('pod1.1')
    const other = lab().endpoint('pod2.1')
    expect(await seenSource(one, other)).toBe(one.address)
    expect(await seenSource(other, one)).toBe(other.address)
    await onHost('iptables', '-P', 'FORWARD', 'ACCEPT')
  })

  test('rules that are complete are not written again', async () => {
    const handles = () => onHost('nft', '-a', '-s', 'list', 'ruleset')
    const before = await handles()
    await pause(1.5 * RESYNC_MS)
    expect(await handles()).toBe(before)
  })

  test('rules that are missing or out of order are restored, and those of other programs stay', async () => {
    const unrelated = '-A POSTROUTING -s 203.0.113.0/24 -j ACCEPT'
    await onHost('iptables', '-t', 'nat', '-D', 'FLANNEL-POSTRTG', '2')
    await onHost('iptables', ...`-t nat -I ${unrelated.slice(3)}`.split(' '))
    const withUnrelated = nat.toSpliced(5, 0, unrelated)
    await listsNat(withUnrelated)
    await onHost('iptables', ...'-t nat -I FLANNEL-POSTRTG -s 10.244.0.0/16 -j MASQUERADE'.split(' '))
    await onHost('iptables', ...'-t nat -D POSTROUTING 2'.split(' '))
    await listsNat(withUnrelated)
    await onHost('iptables', '-t', 'nat', '-F')
    await listsNat(nat)
    await expect.poll(() => eventsOf(lab(), 'host1')).toContain('firewall-repaired')
  })

  test('rules of an earlier version in front of the daemon’s are removed: packets from pod to pod are not translated', async () => {
    const uncommented = ['-s 10.244.0.0/16 ! -d 224.0.0.0/4', '! -s 10.244.0.0/16 -d 10.244.0.0/16']
    const rules = [...uncommented.map((match) => `${match} -j MASQUERADE`), `-s 10.9.0.0/16 ${MASQ} -j RETURN`]
    const lines = [...rules, ...rules].map((rule) => `-I POSTROUTING ${rule}\n`).join('')
    await onHost('sh', '-c', 'printf %s "$0" | iptables-restore --noflush', `*nat\n${lines}COMMIT\n`)
    await listsNat(nat)
    const pod = lab().endpoint('pod1.1')
    expect(await seenSource(pod, lab().endpoint('pod2.1'))).toBe(pod.address)
  })

  test('cleanup removes everything that is ours, and nothing of other programs', async () => {
    const { stateDirectory, subnetFile } = hostFiles('fwipt', 'host1')
    const command = flannelette('cleanup', '--state-dir', stateDirectory, '--subnet-file', subnetFile)
    const refused = await lab().exec('host1', [...command, '--yes'])
    expect(refused.exitCode).toBe(1)
    expect(refused.stderr).toContain(`a daemon (pid ${lab().host('host1').daemonPid}) runs on this host`)
    await killDaemon(lab(), 'host1')
    await onHost('iptables', '-t', 'nat', '-A', 'POSTROUTING', '-s', '203.0.113.0/24', '-j', 'ACCEPT')
    await onHost('ip', 'route', 'add', 'blackhole', '10.77.0.0/24', 'proto', '143')
    const dry = await onHost(...command, '--dry-run')
    expect(dry).toContain('\nip link delete dev flannel.1\n')
    expect(await list('iptables', 'nat')).toHaveLength(nat.length + 1)
    await onHost(...command, '--yes', '--state')
    expect(await list('iptables', 'nat')).toEqual([...nat.slice(0, 4), '-A POSTROUTING -s 203.0.113.0/24 -j ACCEPT'])
    expect(await list('ip6tables', 'nat')).toEqual(nat.slice(0, 4))
    const left = await onHost('ip', 'route', 'show')
    expect(left).toContain('blackhole 10.77.0.0/24 proto 143')
    expect(left).not.toContain('142')
    expect(await onHost('ip', '-br', 'link', 'show')).not.toContain('flannel')
    expect(await onHost('sh', '-c', `ls -A ${stateDirectory} ${subnetFile} 2>/dev/null || echo none`)).toBe('none\n')
    const again = await lab().exec('host1', withEmptyRegistry([...command, '--yes']))
    expect(again.stderr).toBe('nothing of flannelette is on this host\n')
  })
})

describe('in nftables mode', () => {
  const more = ['--ip-blackhole-route', '--on-exit=remove']
  const lab = labUnderTest({ ...OPTIONS, name: 'fwnft', nftables: true, daemonArguments: [...ARGUMENTS, ...more] })
  const onHost = (...argv: string[]) => outputOn(lab(), 'host1', ...argv)
  const table = (handles: boolean) =>
    onHost('nft', ...(handles ? ['-a', '-s'] : []), 'list', 'table', 'ip', 'flannel-ipv4')

  test('the tables of both families list our rules in their order, and iptables lists none', async () => {
    expect(await table(false)).toBe(nftListing('ip', 'flannel-ipv4', IPV4))
    expect(await onHost('nft', 'list', 'table', 'ip6', 'flannel-ipv6')).toBe(nftListing('ip6', 'flannel-ipv6', IPV6))
    expect(await onHost('iptables', '-t', 'nat', '-S')).not.toContain('FLANNEL')
  })

  trafficTests(lab)

  test('rules that are missing are restored, other tables stay, and complete rules are not written again', async () => {
    const right = await table(false)
    await onHost('nft', 'add table ip other { chain kept { counter accept; }; }')
    await onHost('nft', 'flush chain ip flannel-ipv4 forward; insert rule ip flannel-ipv4 postrtg masquerade')
    await expect.poll(() => table(false)).toBe(right)
    const before = await table(true)
    await pause(1.5 * RESYNC_MS)
    expect(await table(true)).toBe(before)
    expect(await onHost('nft', 'list', 'table', 'ip', 'other')).toContain('counter packets 0 bytes 0 accept')
  })

  test('the blackhole route is restored, and a stop with --on-exit=remove deletes it and the rules', async () => {
    const route = 'blackhole 10.244.1.0/24 proto 142'
    expect(await onHost('ip', 'route', 'show')).toContain(route)
    await onHost('ip', 'route', 'delete', 'blackhole', '10.244.1.0/24')
    await expect.poll(() => onHost('ip', 'route', 'show')).toContain(route)
    const { daemon } = lab().host('host1')
    signal(daemon!, 'SIGTERM')
    expect(await waitGone([daemon!], STOPPED_MS)).toBe(true)
    for (const family of ['-4', '-6']) expect(await onHost('ip', family, 'route', 'show')).not.toContain('142')
    expect(await onHost('nft', 'list', 'tables')).not.toContain('flannel')
  })
})
