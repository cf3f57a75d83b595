// The ports of a run that the firewall of this machine closes to the other one, with the rules that open them.

import { familyOf } from '../../base/ip-family.ts'
import { type Remedy, remedyFrom, steps, stepsOf } from '../../base/remedy.ts'
import { findDropCauses } from '../../host/firewall/remedy/drop-causes.ts'
import type { HostRuleset } from '../../host/firewall/verdict/ruleset.ts'
import { CLIENT_PORT, fromPorts } from '../../host/flows.ts'
import type { NeededPacket } from '../../host/packet.ts'
import { sourcePortsOf } from '../../host/source-ports.ts'
import { LOAD_PORTS } from '../../learn/lab/responders.ts'
import { TUNNEL_PORTS } from './protocol.ts'

export interface Arrival extends Pick<NeededPacket, 'peer' | 'underlayNetwork'> {
  readonly local: string
  readonly device: string
}

type Protocol = 'tcp' | 'udp'
type Ports = Readonly<Record<Protocol, readonly number[]>>

const TUNNELS = Object.values(TUNNEL_PORTS)

export const CLIENT_PORTS: Ports = { tcp: [], udp: TUNNELS }

/** On the bare link the load passes the firewall too. */
export function serverPorts(controlPort: number): Ports {
  const { iperf3, sockperf, datagrams } = LOAD_PORTS
  const ofLoads = Array.from({ length: sockperf - iperf3 + 1 }, (_, index) => iperf3 + index)
  return { tcp: [controlPort, ...ofLoads], udp: [...TUNNELS, datagrams] }
}

/** Returns a clause with all ports of a run, for the firewalls that cannot be read, such as that of a cloud. */
export function benchPortsText(controlPort: number): string {
  const list = (ports: readonly number[]) =>
    rangesOf(ports)
      .map(([first, last]) => (first === last ? first : `${first}-${last}`))
      .join(',')
  const { tcp, udp } = serverPorts(controlPort)
  return `TCP ${list(tcp)} and UDP ${list(udp)} to the server, and UDP ${list(CLIENT_PORTS.udp)} to the client`
}

/** Returns a remedy for each range of closed ports. Rules whose effect is not known close none. */
export function closedBenchPorts(ports: Ports, arrival: Arrival, ruleset: HostRuleset): Remedy[] {
  // The ports are needed for one run only, so no step saves a rule.
  const unsaved = { ...ruleset, chains: ruleset.chains.map((chain) => ({ ...chain, saved: undefined })) }
  const commandsIn = (opening: Remedy) => remedyFrom(stepsOf(opening).filter(({ command }) => command !== undefined))
  return (['tcp', 'udp'] as const).flatMap((protocol) => {
    const faultsOf = (first: number, last: number) =>
      findDropCauses(flowsOf(arrival, protocol, first, last), unsaved).filter(({ kind }) => kind === 'fault')
    const closed = ports[protocol].filter((port) => faultsOf(port, port).length > 0)
    return rangesOf(closed).map(([first, last]) => {
      const name = first === last ? `port ${first}` : `ports ${first}-${last}`
      const open = `Open ${protocol.toUpperCase()} ${name}`
      const remedies = faultsOf(first, last).map(({ opening, cause }) =>
        opening === null ? `${open} by changing this firewall rule: ${cause}.` : commandsIn(opening),
      )
      return steps(...remedies)
    })
  })
}

/** These ports are opened in the same way as those of the store. The datagrams of a tunnel come from the ports of its dataplane. */
function flowsOf(arrival: Arrival, protocol: Protocol, first: number, last: number): NeededPacket[] {
  const { local, peer, device, underlayNetwork } = arrival
  const packet: NeededPacket['packet'] = {
    family: familyOf(local),
    direction: 'input',
    protocol,
    state: 'new',
    source: peer,
    destination: local,
    sourcePort: CLIENT_PORT,
    destinationPort: first,
    inputDevice: device,
    hasReversePath: true,
  }
  const flow: NeededPacket = { kind: 'store', peer, underlayNetwork, lastPort: last > first ? last : undefined, packet }
  const tunnels = protocol === 'udp' ? TUNNELS.filter((port) => port >= first && port <= last) : []
  if (tunnels.length === 0) return [flow]
  return tunnels.flatMap((port) =>
    fromPorts(flow, sourcePortsOf({ encapsulation: 'vxlan', port, isUserspace: port === TUNNEL_PORTS.ours })),
  )
}

function rangesOf(ports: readonly number[]): [first: number, last: number][] {
  const ranges: [number, number][] = []
  for (const port of ports.toSorted((a, b) => a - b)) {
    const latest = ranges.at(-1)
    if (latest !== undefined && port <= latest[1] + 1) latest[1] = port
    else ranges.push([port, port])
  }
  return ranges
}
