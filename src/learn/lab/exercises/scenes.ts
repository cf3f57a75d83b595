// What each exercise breaks in a lab, and the commands that repair it. ../exercise-catalog.ts has the texts.
import { createHash } from 'node:crypto'
import { parseIpv4, VXLAN_PORT } from '../../../../dataplane/index.ts'
import { shellCommand } from '../../../base/shell-command.ts'
import { run } from '../../../host/command.ts'
import { signal } from '../../../host/process.ts'
import type { ExerciseName } from '../../../tools/web/texts/exercise-catalog.ts'
import { HIDDEN_TABLE, loadChains, portChain } from '../faults/rules.ts'
import type { Lab } from '../lab.ts'
import { hostFiles, labFiles } from '../lab-state.ts'
import { type LabOptions, UNDERLAY_INTERFACE } from '../plan.ts'

/** With three hosts, the pairs that still work point to the faulty one. */
export const EXERCISE_HOSTS = 3
const DEVICE = 'flannel.1'
/** The two lowest bits of the first byte of a MAC. */
const LOCAL_UNICAST = 0b10

export interface Variant {
  readonly host: string
  /** Another host. */
  readonly peer: string
  /** 1200 to 1440. */
  readonly linkMtuBytes: number
  /** Looks like the MAC of any VTEP. */
  readonly staleMac: number
  readonly addressOffsets: NonNullable<LabOptions['addressOffsets']>
}

/** Returns the same variant for the same exercise and seed, on every machine. */
export function variantOf(name: ExerciseName, seed: string): Variant {
  const digest = createHash('sha256').update(`${name} ${seed}`).digest()
  const draw = (index: number, bound: number) => digest.readUInt32BE(4 * index) % bound
  const host = draw(0, EXERCISE_HOSTS)
  const peer = (host + 1 + draw(1, EXERCISE_HOSTS - 1)) % EXERCISE_HOSTS
  return {
    host: `host${host + 1}`,
    peer: `host${peer + 1}`,
    linkMtuBytes: 1200 + 10 * draw(2, 25),
    staleMac: (4 * draw(5, 64) + LOCAL_UNICAST) * 2 ** 40 + digest.readUIntBE(24, 5),
    // Multiples of ten, so that the last digit still shows the host.
    addressOffsets: { subnet: 10 * draw(3, 25), underlay: 10 * draw(4, 24) },
  }
}

/** Breaks a working lab, and returns the shell commands that repair it. */
type Scene = (lab: Lab, variant: Variant) => Promise<string[]>

export const SCENES: Readonly<Record<ExerciseName, Scene>> = {
  port: async (lab, { host }) => {
    await lab.fault({ kind: 'firewall', host })
    const rule = ['udp', 'dport', VXLAN_PORT, 'accept']
    return [execLine(lab, host, 'nft', 'insert', 'rule', 'inet', HIDDEN_TABLE, 'chain0', ...rule)]
  },
  lease: async (lab, { host }) => {
    await lab.fault({ kind: 'lease-expired', host })
    return [linkStoreLine(lab, host)]
  },
  vni: async (lab, { host }) => {
    await lab.fault({ kind: 'vni', host })
    return [
      shellCommand('sed', '-i', 's/"VNI":2/"VNI":1/', `${hostFiles(lab.name, host).store}/config`),
      shellCommand('flannelette', 'lab', 'restart', host, '--name', lab.name),
    ]
  },
  mac: async (lab, { host, peer, staleMac }) => {
    const mac = vtepMacOf(lab, host, peer)
    await lab.fault({ kind: 'mac', host, mac: staleMac })
    const lease = `${labFiles(lab.name).store}/subnets/${lab.host(host).subnet.replace('/', '-')}`
    return [shellCommand('sed', '-i', `s/"VtepMAC":"[^"]*"/"VtepMAC":"${mac}"/`, lease), linkStoreLine(lab, host)]
  },
  spoof: async (lab, { host }) => {
    await lab.fault({ kind: 'spoof', host })
    return [execLine(lab, host, 'nft', 'delete', 'table', 'inet', HIDDEN_TABLE)]
  },
  mtu: async (lab, { host, linkMtuBytes }) => {
    await lab.fault({ kind: 'mtu', bytes: linkMtuBytes, hosts: [host] })
    return lab.hosts.map(({ name }) =>
      execLine(lab, name, 'ip', 'link', 'set', UNDERLAY_INTERFACE, 'mtu', linkMtuBytes),
    )
  },
  fdb: async (lab, { host, peer }) => {
    const { daemon, namespace } = lab.host(host)
    const row = [vtepMacOf(lab, peer, host), 'dev', DEVICE, 'dst', lab.host(peer).underlayAddress, 'self', 'permanent']
    // A running daemon would restore the row at once.
    if (daemon !== null) signal(daemon, 'SIGSTOP')
    await run(['bridge', 'fdb', 'del', ...row], { namespace })
    return [execLine(lab, host, 'bridge', 'fdb', 'replace', ...row)]
  },
  checksum: async (lab, { host }) => {
    const port = { namespace: lab.namespace('switch'), device: host }
    await loadChains(HIDDEN_TABLE, [portChain(port, 'ingress', faultyCardRules(lab, host))])
    return [execLine(lab, host, 'ethtool', '-K', DEVICE, 'tx-checksum-ip-generic', 'off')]
  },
}

function execLine(lab: Lab, member: string, ...words: (string | number)[]): string {
  return shellCommand('flannelette', 'lab', 'exec', member, '--name', lab.name, '--', ...words)
}

function linkStoreLine(lab: Lab, host: string): string {
  return shellCommand('ln', '-sfn', labFiles(lab.name).store, hostFiles(lab.name, host).store)
}

/** Returns the VTEP MAC that `observer` has for `host`. */
function vtepMacOf(lab: Lab, host: string, observer: string): string {
  const { subnet } = lab.host(host)
  return lab.host(observer).status?.peers.find((peer) => peer.subnet === subnet)?.vtepMac ?? ''
}

const TCP = 6
/** Bytes from the outer UDP header to the inner IPv4 header: UDP, VXLAN, Ethernet. */
const INNER_IP = 8 + 8 + 14
const IP_HEADER_BYTES = 20
/** Every length of a TCP segment without data, bytes. */
const TCP_HEADER_LENGTHS = Array.from({ length: 11 }, (_, words) => 20 + 4 * words)

/**
 * Imitates a card that completes inner checksums wrongly. An offloaded checksum crosses a veth as the sum of the pseudo
 * header (RFC 9293, 3.1): the rules overwrite that value in handshakes, and leave a complete checksum as it is.
 */
function faultyCardRules({ pods }: Lab, host: string): string[] {
  const field = (offset: number, bytes: number) => `@th,${8 * (INNER_IP + offset)},${8 * bytes}`
  const isTcp = `udp dport ${VXLAN_PORT} ${field(9, 1)} ${TCP}`
  const checksum = field(IP_HEADER_BYTES + 16, 2)
  const source = parseIpv4(pods.find((pod) => pod.host === host)!.address)!
  const destinations = pods.filter((pod) => pod.host !== host).map(({ address }) => parseIpv4(address)!)
  return destinations.flatMap((destination) =>
    TCP_HEADER_LENGTHS.map((length) => {
      const partial = (source + destination + TCP + length) % 0xffff
      return `${isTcp} ${field(2, 2)} ${IP_HEADER_BYTES + length} ${checksum} ${partial} ${checksum} set 0`
    }),
  )
}
