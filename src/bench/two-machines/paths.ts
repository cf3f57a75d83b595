// The three paths of `bench --to` as a plan: the kernel's tunnel, the bare link, and our tunnel.

import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import { prefixed, remedyText, steps } from '../../base/remedy.ts'
import { sanitize } from '../../base/text.ts'
import { LOAD_PORTS } from '../../learn/lab/responders.ts'
import { CONTESTANTS, type OpenContestant } from '../contestants.ts'
import type { MeasureName } from '../measures.ts'
import type { BenchPlan, PlannedEntry } from '../plan.ts'
import type { EndDataplane } from '../result.ts'
import { responding, runClient } from '../round.ts'
import { MAX_REMOTE_CHARACTERS, type TunnelClient } from './client.ts'
import { benchPortsText } from './closed-ports.ts'
import { readOwnFacts } from './own-facts.ts'
import { measurePathMtu } from './path-mtu.ts'
import { type MachineFacts, type PathKind, TUNNEL_PORTS, type TunnelKind } from './protocol.ts'
import type { ResidentLoad } from './resident-load.ts'
import { INNER_ENDS, type Tunnels, tunnelNamespace } from './tunnels.ts'

interface ClientParts {
  readonly client: TunnelClient
  readonly tunnels: Tunnels
  readonly load: ResidentLoad
}

interface Machines extends ClientParts {
  readonly own: MachineFacts
  readonly other: MachineFacts
}

interface ProbedMachines extends Machines {
  /** `undefined` unless it is smaller than the MTU of both links. */
  readonly pathMtuBytes: number | undefined
}

/** The first that can be measured is the baseline. */
const PATHS: readonly PathKind[] = ['kernel', 'bare', 'ours']
const DATAPLANES: Readonly<Record<PathKind, EndDataplane>> = { kernel: 'kernel', bare: 'none', ours: 'userspace' }
/** As for `--mtu`. */
const MAX_LINK_MTU_BYTES = 9216
const TCP_IP_HEADER_BYTES = { ipv4: 40, ipv6: 60 }

/**
 * Builds nothing yet.
 * @throws FlanneletteError `host-command`, also for closed ports
 */
export async function planTwoMachines(
  { client, tunnels, load }: ClientParts,
  measures: readonly MeasureName[],
): Promise<BenchPlan> {
  const [own, other] = await Promise.all([
    readOwnFacts(client.ends, client.server.port),
    client.ask<MachineFacts>({ verb: 'describe' }),
    load.prepare(),
  ])
  const machines = { client, tunnels, load, own, other }
  // What the server sends stays text, so that it cannot become a command here.
  const closed = [
    ...own.closedPorts.map((remedy) => prefixed('On this machine, ', remedy)),
    ...other.closedPorts.map((remedy) =>
      prefixed(`On ${client.server.host}, `, sanitize(remedyText(remedy), MAX_REMOTE_CHARACTERS)),
    ),
  ]
  if (closed.length > 0) {
    throw new FlanneletteError('host-command', 'a firewall blocks ports that the benchmark needs', {
      remedy: steps(...closed, 'Then run the benchmark again, and delete the new rules afterwards.'),
    })
  }
  const probed = { ...machines, pathMtuBytes: await smallerPathMtu(machines) }
  // On the bare link, `udp-flows` would need 64 open ports, among them that of mDNS.
  const measuresOf = (kind: PathKind) => measures.filter((name) => kind !== 'bare' || name !== 'udp-flows')
  const entries = PATHS.map(
    (kind): PlannedEntry => ({ contestant: kind, measures: measuresOf(kind), open: () => openPath(probed, kind) }),
  )
  return new Map([['two hosts', entries]])
}

function linkMtuOf({ own, other }: Machines): number {
  return Math.min(own.link.mtuBytes, other.link.mtuBytes, MAX_LINK_MTU_BYTES)
}

async function smallerPathMtu(machines: Machines): Promise<number | undefined> {
  const linkMtuBytes = linkMtuOf(machines)
  for (const kind of ['ours', 'kernel'] as const) {
    // The start of the tunnel reports a port that is busy or closed.
    const bytes = await measurePathMtu(machines.client, kind, linkMtuBytes).catch(() => null)
    machines.client.signal.throwIfAborted()
    if (bytes !== null) return bytes < linkMtuBytes ? bytes : undefined
  }
  return undefined
}

function onEachMachine(
  { client, own, other }: Machines,
  clausesOf: (facts: MachineFacts) => readonly string[],
): string[] {
  return [
    ...clausesOf(own).map((clause) => `on this machine, ${clause}`),
    ...clausesOf(other).map((clause) => `on ${client.server.host}, ${sanitize(clause, MAX_REMOTE_CHARACTERS)}`),
  ]
}

async function openPath(machines: ProbedMachines, kind: PathKind): Promise<OpenContestant> {
  const { client, tunnels, load, own, other, pathMtuBytes } = machines
  const bareSegmentBytes = pathMtuBytes && pathMtuBytes - TCP_IP_HEADER_BYTES[familyOf(client.ends.peer)]
  if (kind !== 'bare') await buildTunnel(machines, kind)
  const path: OpenContestant = {
    about: CONTESTANTS[kind].about,
    namespace: kind === 'bare' ? undefined : tunnelNamespace(kind),
    address: kind === 'bare' ? client.ends.peer : INNER_ENDS.server.address,
    pids: [],
    stateDirectories: [],
    signal: client.signal,
    machine: other.machine,
    links: [own.link, other.link].map((link) => ({ ...link, pathMtuBytes })),
    maxSegmentBytes: kind === 'bare' ? bareSegmentBytes : undefined,
    dataplanes: [DATAPLANES[kind], DATAPLANES[kind]],
    serverCpuSeconds: () => client.ask({ verb: 'cpu' }),
    runOwnClient: (seconds, argv) => load.run(path, seconds, argv),
    async respond(responder) {
      await client.ask({ verb: 'start', path: kind, responder })
      return () => client.ask({ verb: 'stop', path: kind, responder })
    },
    features: async () => (kind === 'ours' ? tunnels.features() : []),
    // Both machines remove their tunnels when the connection ends.
    close: async () => {},
  }
  await tryPath(path, kind, client.server.port)
  return path
}

async function buildTunnel(machines: ProbedMachines, kind: TunnelKind): Promise<void> {
  const { client, tunnels, pathMtuBytes } = machines
  const lacking = onEachMachine(machines, ({ hasVxlan }) => (hasVxlan ? [] : ['the kernel has no vxlan']))
  if (kind === 'kernel' && lacking.length > 0) {
    throw new FlanneletteError('host-command', lacking.join(', and '), {
      remedy: 'The benchmark compares flannelette only with the bare link.',
    })
  }
  const linkMtuBytes = pathMtuBytes ?? linkMtuOf(machines)
  const ends = [tunnels.build(kind, client.ends, linkMtuBytes), client.ask({ verb: 'build', path: kind, linkMtuBytes })]
  // The removal after a failure of one end must not overtake the other end.
  await Promise.allSettled(ends)
  await Promise.all(ends)
}

/** Finds what the rules of the two machines do not show, such as the firewall of a router or a cloud. */
function tryPath(path: OpenContestant, kind: PathKind, controlPort: number): Promise<unknown> {
  const argv = ['iperf3', '-c', path.address, '-p', LOAD_PORTS.iperf3, '-n', '1K', '-l', '1K', '--json']
  const port =
    kind === 'bare'
      ? `TCP port ${LOAD_PORTS.iperf3} to the server`
      : `UDP port ${TUNNEL_PORTS[kind]} in both directions`
  return responding(path, ['iperf3-0'], () =>
    runClient(path, 1, [...argv, '--connect-timeout=5000']).catch((error: unknown) => {
      if (!inOneLine(error).includes('unable to connect')) throw error
      throw new FlanneletteError('host-command', `no connection crosses this path, which uses ${port}`, {
        remedy: `Make sure that the firewalls and any NAT between the machines allow ${benchPortsText(controlPort)}.`,
      })
    }),
  )
}
