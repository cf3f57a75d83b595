// The page of a lab. The lab is opened for each reading, because other commands change its faults and daemons.

import type { BpfProgram } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { sh, step } from '../../base/remedy.ts'
import { distinct } from '../../base/text.ts'
import type { ListenAddress } from '../../config/options.ts'
import { attempt, firstLine, isInstalled } from '../../host/command.ts'
import { askStatus } from '../../model/instances/status-source.ts'
import { socketOfView } from '../../tools/node/node-view.ts'
import type { Journey } from '../../tools/trace/journey/journey.ts'
import { followJourneys } from '../../tools/trace/journey/live.ts'
import { selectJourneys } from '../../tools/trace/journey/selection.ts'
import type { ClusterHost, ClusterSnapshot, HostTables, LeaseRow } from '../../tools/web/cluster.ts'
import { type Trip, tripOfJourney } from '../../tools/web/path/trip.ts'
import type { ClusterReader } from '../../tools/web/server/cluster-reader.ts'
import { hostOfLease, hostOfStatus, leaseRow, readTables } from '../../tools/web/server/host-rows.ts'
import { WebServer } from '../../tools/web/server/web-server.ts'
import { recordingOf } from '../../tools/why/hops/recording.ts'
import { rankedRoutes, type Vpc, vpcInstanceOf } from '../lab/cloud/vpc.ts'
import { hostsOf } from '../lab/faults/fault.ts'
import { describeFault } from '../lab/faults/table.ts'
import { type HostReport, Lab } from '../lab/lab.ts'
import { hostFiles } from '../lab/lab-state.ts'
import { labFlag, UNDERLAY_INTERFACE } from '../lab/plan.ts'
import { LAB_TRACING, labDaemons } from '../lab/traced-daemons.ts'
import { askLab, followInLab } from '../lab/why.ts'
import { playgroundDocument } from '../playground-page.ts'
import { readLabNetwork } from './lab-network.ts'

const STATUS_LIMIT_MS = 2000
/** Interval at which a trace checks for daemons that have started or ended, milliseconds. */
const DAEMON_CHECK_MS = 1000

/** `demoPing` is a packet that has just crossed the lab, with which the map opens. @throws FlanneletteError `port-busy`, `usage` */
export async function serveLabPage(
  name: string,
  address: ListenAddress = { host: '127.0.0.1', port: 0 },
  demoPing?: Journey,
): Promise<WebServer> {
  const demoTrip = demoPing && (await tripOfLatest(Lab.open(name), demoPing))
  const [leg] = demoTrip?.ways ?? []
  const demoRun = leg && Lab.open(name).run
  const reader: ClusterReader = {
    demoTrip,
    async snapshot() {
      const snapshot = await snapshotOf(Lab.open(name))
      return leg && snapshot.run === demoRun ? { ...snapshot, demoPing: { from: leg.from, to: leg.to } } : snapshot
    },
    trace: (filter, signal) => traceLab(name, filter, signal),
    why: async (...question) => askLab(Lab.open(name), ...question),
    way: async (recording) => followInLab(Lab.open(name), recording),
    network: async (about) => readLabNetwork(Lab.open(name), about),
    async tables(hostName) {
      const lab = Lab.open(name)
      const host = lab.host(hostName)
      // The error of the socket would advise a command for a real node.
      if (!host.alive) {
        const remedy = step('Start it again.', sh`flannelette lab restart ${host.name} ${labFlag(name)}`)
        throw new FlanneletteError('daemon-unreachable', `the daemon of ${host.name} does not run`, { remedy })
      }
      const tables = await readTables(socketOf(name, host), host.status, { namespace: host.namespace })
      const { cloud } = lab.report()
      return cloud === undefined ? tables : { ...tables, origin: 'cloud', routes: cloudRoutesOf(cloud, hostName) }
    },
  }
  return new WebServer(reader, { playground: playgroundDocument() }).listen(address, '--listen')
}

/** The hosts are still those that the packet has met, also where a slow machine has taken seconds to get here. */
async function tripOfLatest(lab: Lab, journey: Journey): Promise<Trip> {
  const network = await readLabNetwork(lab, [])
  return tripOfJourney(network, journey, await followInLab(lab, recordingOf(journey)))
}

function cloudRoutesOf(vpc: Vpc, host: string): HostTables['routes'] {
  const routes = rankedRoutes(vpc, vpc.linkTables[vpcInstanceOf(vpc, host)!.link]!)
  return routes.map(({ destination, target }) => ({ subnet: destination, via: target, device: UNDERLAY_INTERFACE }))
}

function socketOf(lab: string, { name, status }: HostReport): string {
  return socketOfView({ status, stateDirectory: hostFiles(lab, name).stateDirectory })
}

async function snapshotOf(lab: Lab): Promise<ClusterSnapshot> {
  const { name, hosts, faults } = lab.report()
  return {
    kind: 'lab',
    name,
    run: lab.run,
    timeMs: Date.now(),
    hosts: await Promise.all(hosts.map((host) => hostSnapshot(lab, host))),
    leases: leasesOf(hosts),
    faults: faults.map((fault) => ({ hosts: hostsOf(fault), text: describeFault(fault) })),
  }
}

/** Asks the daemon: the counters in its status file are up to a second old, which would distort rates. */
async function hostSnapshot(lab: Lab, host: HostReport): Promise<ClusterHost> {
  const status = await askStatus(socketOf(lab.name, host), STATUS_LIMIT_MS).catch(() => null)
  const silent = { dataplane: host.dataplane, state: host.alive ? 'unknown' : 'stopped' } as const
  const pods = lab.pods.filter((pod) => pod.host === host.name)
  return {
    ...(status === null ? { ...hostOfLease(host.name, null), ...silent } : hostOfStatus(host.name, status)),
    addresses: distinct(host.underlayAddress, host.underlayIpv6),
    subnets: distinct(host.subnet, host.ipv6Subnet),
    pods: pods.map(({ name, address, ipv6Address }) => ({ name, addresses: distinct(address, ipv6Address) })),
  }
}

/** Returns the leases as peers use them: a host without its store keeps reporting a lease that is gone or changed. */
function leasesOf(hosts: readonly HostReport[]): LeaseRow[] {
  const statuses = hosts.flatMap(({ status }) => status ?? [])
  const informed = statuses.filter(({ store }) => store.reachable)
  const witnesses = informed.length > 0 ? informed : statuses
  const seen = witnesses.flatMap(({ lease, peers }) => [...peers, ...(lease && witnesses.length === 1 ? [lease] : [])])
  const nameOf = (address: string) => hosts.find(({ underlayAddress }) => underlayAddress === address)?.name ?? address
  return [...new Map(seen.map((lease) => [lease.subnet, lease])).values()]
    .map((lease) => leaseRow(nameOf(lease.publicIp), lease))
    .sort((a, b) => a.host.localeCompare(b.host, 'en', { numeric: true }))
}

async function traceLab(name: string, filter: string, signal: AbortSignal): Promise<AsyncIterable<Journey | 'gap'>> {
  const before = startedDaemons(name)
  const { daemons, names } = await labDaemons(name)
  const { program } = await selectJourneys(filter, {}, names, (expression) => compileWithTcpdump(expression, signal))
  const stop = new AbortController()
  const options = { ...LAB_TRACING, signal: stop.signal }
  const source = await followJourneys(daemons, names, program === null ? options : { ...options, filter: program })
  async function* untilChange(): AsyncGenerator<Journey | 'gap'> {
    const abort = () => stop.abort()
    const timer = setInterval(() => (signal.aborted || startedDaemons(name) !== before) && abort(), DAEMON_CHECK_MS)
    signal.addEventListener('abort', abort)
    try {
      for await (const journey of source.journeys) yield source.lostRecords > 0 ? 'gap' : journey
    } finally {
      clearInterval(timer)
      signal.removeEventListener('abort', abort)
    }
  }
  return untilChange()
}

/**
 * Runs libpcap in another process: it resolves names in a blocking call, so one mistyped filter would stall all viewers.
 * Returns the program, the reason for refusing the expression, or `null` without tcpdump.
 */
async function compileWithTcpdump(expression: string, signal: AbortSignal): Promise<BpfProgram | string | null> {
  if (!isInstalled('tcpdump')) return null
  if (expression.includes('\0')) return 'it contains a null character'
  const { exitCode, stdout, stderr } = await attempt(['tcpdump', '-ddd', '-y', 'RAW', '--', expression], { signal })
  if (exitCode !== 0) return firstLine(stderr).replace(/^tcpdump: /, '')
  const [, ...instructions] = stdout.trim().split('\n')
  return instructions.map((line) => {
    const [code = 0, jt = 0, jf = 0, k = 0] = line.split(' ').map(Number)
    return [code, jt, jf, k]
  })
}

/** Returns their pids as text; empty if the lab is down. */
function startedDaemons(name: string): string {
  const hosts = orNull(() => Lab.open(name).report().hosts) ?? []
  return hosts.flatMap(({ status }) => (status === null || status.state === 'starting' ? [] : status.pid)).join()
}
