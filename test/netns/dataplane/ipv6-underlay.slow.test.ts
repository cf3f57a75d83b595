// The dataplane over an IPv6 underlay with a kernel VTEP as its peer: pings, a peer that moves, and path MTU.
import { describe, expect, test } from 'vitest'
import { openTunQueues } from '../../../dataplane/io/linux/tun.ts'
import type { OuterDf, WorkerDriver } from '../../../dataplane/settings.ts'
import { formatMac } from '../../../dataplane/wire/address.ts'
import { parseIpv6Prefix } from '../../../dataplane/wire/prefix.ts'
import { attempt } from '../../../src/host/command.ts'
import { ip6 } from '../../support/engine/packets.ts'
import { HERE, startGroup, THERE, UNDERLAY_PORT } from '../../support/engine/running-worker.ts'
import { closeAtEnd, inNetwork } from '../../support/host/namespace-socket.ts'
import { execIn, ip as iproute, joinedNamespaces, ownNamespace } from '../../support/host/own-namespace.ts'
import { skipWithoutRawSocket } from '../../support/host/raw-socket-here.ts'
import { answered, pingArguments, pingsIn, sentUntilAnswered } from '../../support/lab/answered.ts'
import { makePlainVtep, setPlainPeer } from '../../support/lab/plain-vtep.ts'

const OURS = { underlay: 'fd00::1', pod: 'fd01:1::', podPrefix: 'fd01:1::/64' }
const KERNEL = { underlay: 'fd00::2', pod: 'fd01:2::', podPrefix: 'fd01:2::/64' }
const DEVICE = 'flannel-v6.1'
/** 1500 less IPv6, UDP, VXLAN and Ethernet headers. */
const MTU = 1430
const PINGS = 20
/** The router's address, and the hosts' next hop. */
const ROUTER = 'fd00:ff::1'
const NEXT_HOP = 'fe80::1'

/** Both hosts with their underlay addresses on one link. */
function neighbours(): [string, string] {
  const [near, far] = joinedNamespaces()
  iproute('-n', near, 'address', 'add', `${OURS.underlay}/64`, 'dev', 'eth0', 'nodad')
  iproute('-n', far, 'address', 'add', `${KERNEL.underlay}/64`, 'dev', 'eth0', 'nodad')
  return [near, far]
}

/** Both hosts with a router between them that has the given MTU. */
function behindRouter(mtuBytes: number): [string, string] {
  const router = ownNamespace()
  execIn(router, 'sysctl', '-qw', 'net.ipv6.conf.all.forwarding=1')
  const hosts = [OURS, KERNEL].map(({ underlay }, index) => {
    const host = ownNamespace()
    const port = `port${index}`
    iproute('-n', router, 'link', 'add', port, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', host)
    iproute('-n', router, 'link', 'set', port, 'up')
    iproute('-n', router, 'address', 'add', `${ROUTER}/128`, 'dev', port, 'nodad')
    iproute('-n', router, 'address', 'add', `${NEXT_HOP}/64`, 'dev', port, 'nodad')
    iproute('-n', router, 'route', 'add', `${underlay}/128`, 'dev', port, 'mtu', 'lock', String(mtuBytes))
    iproute('-n', host, 'link', 'set', 'eth0', 'up')
    iproute('-n', host, 'address', 'add', `${underlay}/128`, 'dev', 'eth0', 'nodad')
    iproute('-n', host, 'route', 'add', 'default', 'via', NEXT_HOP, 'dev', 'eth0')
    return host
  })
  return [hosts[0]!, hosts[1]!]
}

interface PairOptions {
  readonly hosts?: [string, string]
  readonly outerDf?: OuterDf
}

async function pair(driver: WorkerDriver, { hosts = neighbours(), outerDf = 'clear' }: PairOptions = {}) {
  const [near, far] = hosts
  await underlayCarries(near, far)
  const tuns = inNetwork(near, () => openTunQueues(DEVICE, 1, { header: driver !== 'plain' }))
  if ('errno' in tuns) throw new Error(`${tuns.step}: errno ${tuns.errno}`)
  closeAtEnd(...tuns.map(({ fd }) => fd))
  iproute('-n', near, 'link', 'set', DEVICE, 'up', 'mtu', String(MTU))
  iproute('-n', near, 'address', 'add', `${OURS.pod}/128`, 'dev', DEVICE, 'nodad')
  iproute('-n', near, 'route', 'add', KERNEL.podPrefix, 'dev', DEVICE)
  const kernel = { namespace: far, device: DEVICE, mtu: MTU, mac: formatMac(THERE.mac) }
  const vtep = { ...kernel, underlayAddress: KERNEL.underlay, overlayAddress: KERNEL.pod }
  makePlainVtep(vtep)
  const ours = { subnet: OURS.podPrefix, overlayAddress: OURS.pod, underlayAddress: OURS.underlay }
  setPlainPeer(vtep, { ...ours, mac: formatMac(HERE.mac) })
  const fds = tuns.map(({ fd }) => fd)
  const ipv6Subnet = parseIpv6Prefix(OURS.podPrefix)
  const settings = { overlayIpv6: ip6(OURS.pod), ipv6Subnet, mtuBytes: MTU }
  const options = { underlay: ip6(OURS.underlay), driver, sourcePorts: 4, outerDf, settings }
  const running = await startGroup(near, fds, options)
  await running.group.replaceTable([entryAt(KERNEL.underlay)])
  return { near, far, ...running }
}

/** The entry of the kernel's pods behind an underlay address. */
function entryAt(underlay: string) {
  const vtep = { underlayAddress: ip6(underlay), port: UNDERLAY_PORT, mac: THERE.mac, vni: 1 }
  return { prefix: parseIpv6Prefix(KERNEL.podPrefix)!, vtep }
}

/** New addresses are in use, and neighbours known, once pings are answered both ways. */
async function underlayCarries(near: string, far: string, to = KERNEL.underlay): Promise<void> {
  await expect
    .poll(async () => (await answered(near, to, 2, 1000)) + (await answered(far, OURS.underlay, 2, 1000)))
    .toBe(4)
}

test.for<WorkerDriver>(['offload', 'plain', 'dgram', 'raw'])(
  '%s and a kernel VTEP ping each other',
  async (driver, context) => {
    if (driver === 'raw') skipWithoutRawSocket(context)
    const { near, far, group } = await pair(driver)
    const sent = [await sentUntilAnswered(near, KERNEL.pod, PINGS), await sentUntilAnswered(far, OURS.pod, PINGS)]
    const packets = sent[0]! + sent[1]!
    // A packet is counted after it was passed on, so its answer may arrive first.
    const traffic = () => group.traffic().get(ip6(KERNEL.underlay))
    await expect.poll(traffic).toMatchObject({ receivedPackets: packets, sentPackets: packets })
  },
)

test('packets follow a peer to another address, and its old address is a rejected source', async () => {
  const { near, far, group, reports } = await pair('offload')
  const moved = 'fd00::22'
  iproute('-n', far, 'address', 'add', `${moved}/64`, 'dev', 'eth0', 'nodad')
  await underlayCarries(near, far, moved)
  await group.replaceTable([entryAt(moved)])
  // The kernel accepts packets at any of its addresses, and answers from the old one.
  expect(await answered(near, KERNEL.pod, PINGS, 1000)).toBe(0)
  await expect
    .poll(() => reports.find(({ type }) => type === 'rejected-sources'))
    .toMatchObject({
      rejectedSources: [{ outerSource: ip6(KERNEL.underlay), innerSource: ip6(KERNEL.pod), reason: 'unknown-peer' }],
    })
  iproute('-n', far, 'link', 'set', DEVICE, 'type', 'vxlan', 'id', '1', 'local', moved, 'dev', 'eth0')
  // Without the old address the kernel drops, on each CPU, what it has cached for it.
  iproute('-n', far, 'address', 'delete', `${KERNEL.underlay}/64`, 'dev', 'eth0')
  await expect.poll(() => answered(near, KERNEL.pod, 2, 1000)).toBe(2)
  expect(await answered(near, KERNEL.pod, PINGS)).toBe(PINGS)
})

describe('a router with an MTU of 1400', () => {
  /** 1400 less IPv6, UDP, VXLAN and Ethernet headers. */
  const WHOLE = 1330
  /** Pings of the device's MTU: the output, and the numbers of the first five that were not answered. */
  const largePings = async (near: string) => {
    const words = pingArguments(KERNEL.pod, 5, ['-M', 'do', '-s', String(MTU - 48)])
    const { stdout, stderr } = await attempt(words, { namespace: near, timeoutMs: 60_000 })
    return { output: stdout + stderr, lost: pingsIn(stdout, 5).lost }
  }

  test('with DF clear this kernel fragments for the router, once it knows its MTU', async () => {
    const { near, group } = await pair('offload', { hosts: behindRouter(1400) })
    await largePings(near)
    expect((await largePings(near)).lost).toEqual([])
    expect(group.pathLimits()).toEqual(new Map())
  })

  test('with DF set the host behind the TUN is told', async () => {
    const { near, group } = await pair('offload', { hosts: behindRouter(1400), outerDf: 'set' })
    expect((await largePings(near)).output).toMatch(new RegExp(`(Packet too big: mtu=|mtu[=:] ?)${WHOLE}`))
    await expect.poll(() => group.pathLimits()).toEqual(new Map([[ip6(KERNEL.underlay), WHOLE]]))
    expect(await answered(near, KERNEL.pod, PINGS)).toBe(PINGS)
  })
})
