// The faults that the lab and the playground both have, and where a ping ends with each of them in the playground.
import type { Fault } from '../../../src/learn/lab/lab-state.ts'
import type { LabOptions } from '../../../src/learn/lab/plan.ts'
import { type Action, DEFAULT_SCENARIO, type LinkSettings, type Setup } from '../../../src/learn/simulation/scenario.ts'
import { Simulation } from '../../../src/learn/simulation/simulation.ts'
import type { PacketLeg } from '../../../src/tools/web/path/trip.ts'
import type { PathHop } from '../../../src/tools/why/hops/hop.ts'

/** A ping between two pods, by their names. */
interface Ping {
  readonly from: string
  readonly to: string
  /** Length of the IP packet. */
  readonly sizeBytes: number
}

/** The last stop of the request, or that of the reply if the request has arrived. */
export type PlaygroundEnd = Pick<PacketLeg, 'leg' | 'end'> & Pick<PathHop, 'host' | 'place'>

/** Returns `null` where the fault of the playground is another one than that of the lab. */
type Translation<Kind> = (fault: Fault & { kind: Kind }, setup: Setup, ping: Ping) => Action[] | null

const WRONG_MAC = '02:de:ad:00:00:09'

const SHARED_FAULTS: { readonly [Kind in Fault['kind']]?: Translation<Kind> } = {
  // Below 100 %, the lab and the playground lose different packets.
  loss: ({ percent }) => (percent === 100 ? onLinks([], { lossPercent: 100 }) : null),
  duplicate: ({ percent }) => onLinks([], { duplicatePercent: Math.ceil(percent) }),
  reorder: ({ percent }) => onLinks([], { reorderPercent: Math.ceil(percent) }),
  mtu: ({ bytes, hosts }) => onLinks(hosts, { mtuBytes: bytes }),
  cut: ({ hosts }) => onLinks(hosts, { lossPercent: 100 }),
  // The firewall of the playground drops only the port of the tunnel, and that of the lab also routed packets.
  firewall: ({ host }, { encapsulation, directRouting }) =>
    encapsulation === 'host-gw' || directRouting ? null : [{ kind: 'link', from: '*', to: host, isBlocked: true }],
  // A pod of the playground forges the packets that it starts, and a host of the lab also the replies.
  spoof: ({ host }, _, { from, to }) => {
    if (hostOfPod(to) === host) return null
    return hostOfPod(from) === host ? [{ kind: 'pod-source', pod: from, address: '10.244.254.2' }] : []
  },
  vni: ({ host }) => [{ kind: 'configure', host, vni: 2 }],
  mac: ({ host }) => [{ kind: 'edit-lease', host, mac: WRONG_MAC }],
  'lease-expired': ({ host }) => [{ kind: 'expire-lease', host }],
  // The newer lease wins, and no host has its address.
  'lease-duplicate': ({ host }, { routed = [] }) => {
    const publicIp = `192.168.${routed.includes(host) ? 57 : 56}.200`
    return [{ kind: 'edit-lease', host, publicIp, mac: WRONG_MAC }]
  },
}

/** Changes both directions of all links, of those of one host, or of that between two hosts. */
function onLinks([from = '*', to = '*']: readonly string[], settings: Partial<LinkSettings>): Action[] {
  return [
    { kind: 'link', from, to, ...settings },
    { kind: 'link', from: to, to: from, ...settings },
  ]
}

function hostOfPod(pod: string): string {
  return pod.replace(/^pod(\d+)\..*/, 'host$1')
}

type LabShape = Pick<LabOptions, 'hosts' | 'backend' | 'kernel' | 'routed' | 'directRouting'>

/** Returns the playground's cluster that has the shape of a lab; `null` if the playground lacks the backend. */
function setupLike({ hosts, backend, kernel, routed, directRouting }: LabShape): Setup | null {
  if (backend === 'vxlan') return { hosts, encapsulation: backend, kernel, routed, directRouting }
  return backend === 'udp' || backend === 'host-gw' ? { hosts, encapsulation: backend, routed } : null
}

const simulation = new Simulation(DEFAULT_SCENARIO)

/** Returns `null` if the playground lacks the backend or the fault. The lab has IPv4, and at most eight hosts. */
export function playgroundEnd(lab: LabShape, fault: Fault, ping: Ping): PlaygroundEnd | null {
  const setup = setupLike(lab)
  const translate = SHARED_FAULTS[fault.kind] as Translation<Fault['kind']> | undefined
  const changes = setup && translate?.(fault, setup, ping)
  if (!setup || !changes) return null
  const { from, to, sizeBytes } = ping
  simulation.load({ setup, seed: 1, actions: [...changes, { kind: 'send', protocol: 'icmp', from, to, sizeBytes }] })
  const { leg, end, stops } = simulation.lastTrip!.ways.at(-1)!
  const { host, place } = stops.at(-1)!
  return { leg, end, host, place }
}
