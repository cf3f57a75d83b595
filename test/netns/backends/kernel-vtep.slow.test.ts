// The kernel dataplane on a real kernel: two VTEPs reach each other, tables follow the leases, refusals are clear.
// @module-tag vxlan
// @module-tag ping
// @module-tag sysctl
import { describe, expect, onTestFinished, test } from 'vitest'
import { parseIpv4, parseMac } from '../../../dataplane/index.ts'
import type { FlanneletteError } from '../../../src/base/errors.ts'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { silentLog } from '../../../src/base/log.ts'
import { KernelVtep } from '../../../src/daemon/backend/kernel/kernel-vtep.ts'
import { deviceKindBlocker } from '../../../src/host/device-support.ts'
import { pendingIn } from '../../support/host/fake-backend.ts'
import { localVtep, networkOf } from '../../support/host/local-vtep.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { execIn, ip, joinedNamespaces, ownNamespace } from '../../support/host/own-namespace.ts'
import { peerLease } from '../../support/host/peer-lease.ts'
import { answered } from '../../support/lab/answered.ts'
import { expectedEntries, kernelEntries, type TableRow } from '../../support/lab/kernel-entries.ts'

const MAC = (host: number) => `02:00:00:00:00:0${host}`
const SUBNET = (host: number) => `10.244.${host}.0/24`
const IPV6_SUBNET = (host: number) => `fd00:10:244:${host}::/64`
const UNDERLAY = (host: number) => `192.0.2.${host}`
const lease = (host: number, mac = MAC(host)) => peerLease(SUBNET(host), UNDERLAY(host), mac)
const dualLease = (host: number, mac = MAC(host)) => peerLease(SUBNET(host), UNDERLAY(host), mac, IPV6_SUBNET(host))

interface VtepOptions {
  readonly udpChecksum?: boolean
  readonly ipv6?: boolean
}

/** Starts the VTEP of a host in a namespace. */
async function startIn(namespace: string, host: number, options: VtepOptions = {}): Promise<KernelVtep> {
  const { udpChecksum = true, ipv6 = false } = options
  const vtep = new KernelVtep({ log: silentLog, namespace, udpChecksum })
  const ipv4Network = networkOf('10.244.0.0/16', SUBNET(host))
  const ipv6Network = networkOf('fd00:10:244::/48', IPV6_SUBNET(host))
  await vtep.start(
    localVtep({
      mac: parseMac(MAC(host))!,
      underlayAddress: parseIpv4(UNDERLAY(host))!,
      networks: ipv6 ? [ipv4Network, ipv6Network] : [ipv4Network],
    }),
  )
  return vtep
}

/** The entries on flannel.1, and those for peers, of which only the given MACs differ from their number. */
const entries = (namespace: string, family: IpFamily = 'ipv4') => kernelEntries(namespace, family, 'flannel.1')
const entriesOf = (hosts: readonly number[], family: IpFamily = 'ipv4', mac = MAC) =>
  expectedEntries(
    hosts.map((host) => ({
      subnet: family === 'ipv4' ? SUBNET(host) : IPV6_SUBNET(host),
      mac: mac(host),
      underlayAddress: UNDERLAY(host),
    })),
    family,
  )
const shown = (namespace: string, ...args: string[]) => ip('-n', namespace, ...args)

describe('two kernel VTEPs', () => {
  test('reach each other’s overlay address by their leases', async () => {
    const [first, second] = joinedNamespaces()
    const one = await startIn(first, 1)
    const two = await startIn(second, 2, { udpChecksum: false })
    expect(await one.setPeers([lease(2)])).toBe(1)
    await two.setPeers([lease(1)])
    expect(pendingIn(one.report().paths)).toEqual({})
    expect(await answered(first, '10.244.2.0', 1)).toBe(1)
    expect(shown(second, '-json', '-d', 'link', 'show', 'flannel.1')).toContain('"udp_csum":false')
  })
})

describe('two kernel VTEPs that carry IPv6 as well', () => {
  test('reach each other’s IPv6 overlay address', async () => {
    const [first, second] = joinedNamespaces()
    const one = await startIn(first, 1, { ipv6: true })
    const two = await startIn(second, 2, { ipv6: true })
    await one.setPeers([dualLease(2)])
    await two.setPeers([dualLease(1)])
    expect(pendingIn(one.report().paths)).toEqual({})
    expect(await answered(first, 'fd00:10:244:2::', 1)).toBe(1)
  })

  test('follow a peer’s new MAC and the loss of its IPv6 subnet, and lose stale entries of a previous run', async () => {
    const [first] = joinedNamespaces()
    const previous = await startIn(first, 1, { ipv6: true })
    await previous.setPeers([dualLease(2), dualLease(3)])
    await previous.stop('keep')
    const vtep = await startIn(first, 1, { ipv6: true })
    const newMac = () => '02:00:00:00:00:77'
    await vtep.setPeers([dualLease(3, newMac())])
    expect(entries(first, 'ipv6')).toEqual(entriesOf([3], 'ipv6', newMac))
    await vtep.setPeers([lease(3, newMac())])
    expect(entries(first, 'ipv6')).toMatchObject({ routes: [], neighbours: [] })
    expect(entries(first)).toEqual(entriesOf([3], 'ipv4', newMac))
  })

  test('have IPv6 also where new devices are made without', async () => {
    const [first] = joinedNamespaces()
    execIn(first, 'sysctl', '-qw', 'net.ipv6.conf.default.disable_ipv6=1')
    const vtep = await startIn(first, 1, { ipv6: true })
    await vtep.setPeers([dualLease(2)])
    expect(pendingIn(vtep.report().paths)).toEqual({})
    expect(shown(first, '-6', 'address', 'show', 'flannel.1')).toContain('fd00:10:244:1::/128')
  })
})

describe('the kernel’s tables', () => {
  test('follow a peer’s new MAC, and the old FDB entry is deleted', async () => {
    const [first] = joinedNamespaces()
    const vtep = await startIn(first, 1)
    await vtep.setPeers([lease(2)])
    expect(entries(first)).toEqual(entriesOf([2]))
    const newMac = () => '02:00:00:00:00:77'
    await vtep.setPeers([lease(2, newMac())])
    expect(entries(first)).toEqual(entriesOf([2], 'ipv4', newMac))
  })

  test('lose entries of a previous run for peers that have left, and keep those of other programs', async () => {
    const [first] = joinedNamespaces()
    const previous = await startIn(first, 1)
    await previous.setPeers([lease(2), lease(3)])
    await previous.stop('keep')
    shown(first, 'route', 'add', '10.9.0.0/16', 'dev', 'flannel.1', 'proto', 'static')
    const vtep = await startIn(first, 1)
    await vtep.setPeers([lease(3)])
    expect(shown(first, 'route', 'show', '10.9.0.0/16')).toContain('dev flannel.1 proto static')
    const isUnrelated = ({ protocol }: TableRow) => protocol === 'static'
    expect(kernelEntries(first, 'ipv4', 'flannel.1', isUnrelated)).toEqual(entriesOf([3]))
  })

  test('lack a peer that the kernel refuses, and no other; it is added once the kernel accepts it', async () => {
    const [first] = joinedNamespaces()
    const vxlan = 'type vxlan id 1 dstport 8472 local 192.0.2.1 dev eth0 nolearning udpcsum maxaddress 2'
    shown(first, 'link', 'add', 'flannel.1', 'address', MAC(1), 'mtu', '1450', ...vxlan.split(' '))
    const vtep = await startIn(first, 1)
    onTestFinished(() => vtep.stop('keep'))
    await vtep.setPeers([lease(2), lease(3), lease(4)])
    expect(Object.keys(pendingIn(vtep.report().paths))).toEqual([SUBNET(4)])
    expect(entries(first).routes).toEqual(entriesOf([2, 3]).routes)
    await vtep.setPeers([lease(2), lease(4)])
    expect(pendingIn(vtep.report().paths)).toEqual({})
    expect(entries(first).routes).toEqual(entriesOf([2, 4]).routes)
  })

  test('hold a thousand peers after one update', async () => {
    const [first] = joinedNamespaces()
    const vtep = await startIn(first, 1)
    const many = Array.from({ length: 1000 }, (_, n) => {
      const byte = (n & 255).toString(16).padStart(2, '0')
      return peerLease(`10.${100 + (n >> 8)}.${n & 255}.0/24`, '192.0.2.2', `02:00:00:01:0${n >> 8}:${byte}`)
    })
    await vtep.setPeers(many)
    expect(pendingIn(vtep.report().paths)).toEqual({})
    const { routes, fdb } = entries(first)
    expect([routes.length, fdb.length]).toEqual([1000, 1000])
  })
})

describe('the device', () => {
  const refusal = async (namespace: string) =>
    (await startIn(namespace, 1).catch((reason: unknown) => reason)) as FlanneletteError

  test('can be probed for without being made', async () => {
    const namespace = ownNamespace()
    const links = () => shown(namespace, '-br', 'link', 'show')
    const before = links()
    expect(await deviceKindBlocker('vxlan', { namespace })).toBeNull()
    expect(links()).toBe(before)
  })

  test('of a previous run is kept, with its index, when it fits', async () => {
    const [first] = joinedNamespaces()
    const index = () => shown(first, '-o', 'link', 'show', 'flannel.1').split(':')[0]
    await startIn(first, 1)
    const before = index()
    await startIn(first, 1)
    expect(index()).toBe(before)
    expect(shown(first, '-4', 'address', 'show', 'flannel.1')).toContain('10.244.1.0/32')
  })

  test('of a previous run is recreated when it does not fit', async () => {
    const [first] = joinedNamespaces()
    await startIn(first, 1, { udpChecksum: true })
    await startIn(first, 1, { udpChecksum: false })
    expect(shown(first, '-json', '-d', 'link', 'show', 'flannel.1')).toContain('"udp_csum":false')
  })

  test('is removed on request', async () => {
    const [first] = joinedNamespaces()
    const vtep = await startIn(first, 1)
    await vtep.stop('remove')
    expect(shown(first, '-o', 'link', 'show')).not.toContain('flannel.1')
  })

  test('of another program is refused with the command that removes it, and stays', async () => {
    const [first] = joinedNamespaces()
    shown(first, 'link', 'add', 'flannel.1', 'type', 'bridge')
    const error = await refusal(first)
    expect(error.code).toBe('device-foreign')
    expect(error.oneLine).toContain('ip link delete dev flannel.1')
    expect(shown(first, '-d', 'link', 'show', 'flannel.1')).toContain('bridge')
  })

  test('does not stay half-made when the port is in use', async () => {
    const [first] = joinedNamespaces()
    const owner = NamespaceSocket.udp(first, { from: ['0.0.0.0', 8472] })
    onTestFinished(() => owner.close())
    expect((await refusal(first)).code).toBe('port-busy')
    expect(shown(first, '-o', 'link', 'show')).not.toContain('flannel.1')
  })

  test('needs the underlay interface', async () => {
    expect((await refusal(ownNamespace())).message).toContain('eth0')
  })
})
