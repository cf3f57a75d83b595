// The simulation behind `why` against a running daemon: 40 random tables and 10,000 random packets of each family. Packets
// with the same prediction are sent together, and must all appear in the predicted counter, and for the predicted peer.
import { rmSync } from 'node:fs'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { formatAddress } from '../../../dataplane/index.ts'
import { samplePacket } from '../../../dataplane/internal.ts'
import { writeFileAtomically } from '../../../src/base/atomic-file.ts'
import { hostFiles, labFiles } from '../../../src/learn/lab/lab-state.ts'
import { askEngines } from '../../../src/model/api/daemon-tables.ts'
import type { EngineState } from '../../../src/model/api/engine-state.ts'
import { apiSocketOf } from '../../../src/model/instances/daemon-arguments.ts'
import { askStatus } from '../../../src/model/instances/status-source.ts'
import { formatSubnetKey } from '../../../src/model/lease/flannel-json.ts'
import { formatLeaseFile } from '../../../src/model/lease/lease-file.ts'
import { type SimulatedPacket, simulate } from '../../../src/tools/trace/simulate.ts'
import { ip, ip6 } from '../../support/engine/packets.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { alteredLease, ipv6Lease, peerLease, prefixes, withSubnets } from '../../support/host/peer-lease.ts'
import { eventually, ipOn, labUnderTest, NO_KEEPALIVES, outputOn } from '../../support/lab/lab-under-test.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'
import { vxlanFrame } from '../../support/wire/vxlan-frame.ts'

const LAB = 'simulation'
const SOCKET = apiSocketOf(null, hostFiles(LAB, 'host1').stateDirectory)
const FAMILIES = [
  {
    name: 'ipv4',
    headerBytes: 20,
    parse: ip,
    host: (n: number) => `192.168.56.${n}`,
    pod: (subnet: number, n: number) => `10.244.${subnet}.${n}`,
    subnet: (n: number) => `10.244.${n}.0/24`,
    allowed: '10.244.99.0/25',
    lease: peerLease,
  },
  {
    name: 'ipv6',
    headerBytes: 40,
    parse: ip6,
    host: (n: number) => `fd00:192:168:56::${n}`,
    pod: (subnet: number, n: number) => `fd00:10:244:${subnet}::${n.toString(16)}`,
    subnet: (n: number) => `fd00:10:244:${n}::/64`,
    allowed: 'fd00:10:244:99::/121',
    lease: (subnet: string, address: string, mac: string) =>
      alteredLease(withSubnets(ipv6Lease(1), subnet), {
        publicIpv6: ip6(address),
        backendV6Data: { VNI: 1, VtepMAC: mac },
      }),
  },
] as const
type Family = (typeof FAMILIES)[number]
/** Numbers of hosts and of subnets. */
const PEERS = [20, 21, 22, 23]
const random = seededRandom(12)
const below = (bound: number) => Math.floor(random() * bound)
const pick = <T>(values: readonly T[]) => values[below(values.length)]!

/** Gives most subnets to a peer; resolves when the daemon forwards by them. */
async function randomTable(family: Family): Promise<EngineState> {
  const shift = below(PEERS.length)
  const macs = PEERS.flatMap((number, index) => {
    const path = `${labFiles(LAB).store}/subnets/${formatSubnetKey(prefixes(family.subnet(number)))}`
    rmSync(path, { force: true })
    if (below(4) === 0) return []
    const mac = `0a:00:00:${10 + below(90)}:${10 + below(90)}:${number}`
    const lease = family.lease(family.subnet(number), family.host(PEERS.at(index - shift)!), mac)
    writeFileAtomically(path, formatLeaseFile(lease), { mode: 0o644, durable: false })
    return mac
  })
  await eventually(async () => expect((await askStatus(SOCKET)).peers.slice(1).map((one) => one.vtepMac)).toEqual(macs))
  return (await askEngines(SOCKET))[0]!
}

function randomPacket(family: Family, { settings, port }: EngineState): SimulatedPacket {
  const podOf = (subnet: number) => family.parse(family.pod(subnet, below(256)))
  const near = podOf(pick([1, 1, 1, 9]))
  const far = podOf(pick([...PEERS, 99]))
  const sample = {
    protocol: pick(['tcp', 'udp', 'icmp'] as const),
    sourcePort: below(65536),
    isReply: below(2) === 0,
    sizeBytes: pick([family.headerBytes + 20 + below(1370), settings.mtuBytes]),
    mayFragment: below(2) === 0,
  }
  if (below(3) === 0)
    return { direction: 'outbound', bytes: samplePacket({ ...sample, source: near, destination: far }) }
  const bytes = vxlanFrame(samplePacket({ ...sample, source: far, destination: near }), {
    destinationMac: settings.mac,
  })
  if (below(3) === 0) bytes[below(22 + family.headerBytes)] = below(256)
  const length = below(10) === 0 ? 1 + below(60) : bytes.length
  return {
    direction: 'inbound',
    bytes: bytes.subarray(0, length),
    address: family.parse(family.host(pick(PEERS))),
    port,
    tos: 0,
  }
}

function predictedCounter(state: EngineState, packet: SimulatedPacket): string {
  const { dropped, sent } = simulate(state, packet)
  if (dropped !== null) return `${packet.direction}.dropped.${dropped}`
  return sent === null ? 'inbound.packets.passed' : formatAddress(sent.address)
}

/** A counter by its name, or the packets sent to a peer by its address. */
async function readCounter(name: string): Promise<number> {
  const { counters, peers } = await askStatus(SOCKET)
  return counters[name] ?? peers.find(({ publicIp }) => publicIp === name)?.traffic?.sentPackets ?? 0
}

const CASES = FAMILIES.flatMap((family) =>
  ['check=strict', 'check=peer', 'check=off', `allow=${family.allowed}`].map((end) => ({
    family,
    flag: `--source-${end}`,
  })),
)

describe.each(CASES)('$family.name $flag', ({ family, flag }) => {
  const lab = labUnderTest({
    name: LAB,
    hosts: 2,
    pods: 0,
    family: family.name,
    daemonArguments: [flag, NO_KEEPALIVES],
  })

  test('2,500 packets meet their predicted fate', async () => {
    const mute = 'table inet t { chain c { type filter hook prerouting priority -500; iifname "flannel*" drop; }; }'
    await outputOn(lab(), 'host1', 'nft', mute)
    const toTun = NamespaceSocket[family.name](lab().namespace('host1'), family.pod(99, 1))
    const peers = new Map<number | bigint, NamespaceSocket>()
    onTestFinished(() => [toTun, ...peers.values()].forEach((socket) => void socket.close()))
    for (const address of PEERS.map(family.host)) {
      ipOn(lab(), 'host2', 'address', 'add', address, 'dev', 'eth0', ...(family.name === 'ipv6' ? ['nodad'] : []))
      const ends = { from: [address, 5000], to: [family.host(11), 8472] } as const
      peers.set(family.parse(address), NamespaceSocket.udp(lab().namespace('host2'), ends))
    }
    const seen = new Set<string>()
    for (let table = 0; table < 10; table++) {
      const state = await randomTable(family)
      const packets = Array.from({ length: 250 }, () => randomPacket(family, state))
      const names = packets.map((packet) => predictedCounter(state, packet))
      for (const name of new Set(names)) {
        const group = packets.filter((_, index) => names[index] === name)
        const expected = (await readCounter(name)) + group.length
        for (const one of group) (one.direction === 'outbound' ? toTun : peers.get(one.address)!).writeNow(one.bytes)
        await vi.waitFor(async () => expect(await readCounter(name), name).toBe(expected), {
          timeout: 10_000,
          interval: 5,
        })
        seen.add(name)
      }
    }
    expect(seen.size).toBeGreaterThanOrEqual(14)
  })
})
