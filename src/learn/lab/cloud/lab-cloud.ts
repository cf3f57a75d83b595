// The cloud of a lab as its commands see it: starts the stand-in, waits for the routes of the daemons, and reports both.
import { FlanneletteError } from '../../../base/errors.ts'
import { orNull } from '../../../base/or-null.ts'
import { readOwnFile } from '../../../base/own-file.ts'
import { withOwnProgram } from '../../../base/own-program.ts'
import { isAlive, type ProcessIdentity } from '../../../host/process.ts'
import { lastLine, startInNamespace } from '../daemon-process.ts'
import type { LabHost } from '../lab-state.ts'
import { pollUntil } from '../polling.ts'
import { type Vpc, vpcTables } from './vpc.ts'
import { type CloudLab, cloudFiles, readVpc } from './vpc-file.ts'

const LIMIT_MS = 60_000

export interface LabCloudReport extends Vpc {
  /** The process of the API and the metadata service; `null` if it does not run. */
  readonly standInPid: number | null
}

export function labCloudReport(lab: string): LabCloudReport {
  return { ...readVpc(lab), standInPid: runningStandIn(lab)?.pid ?? null }
}

function runningStandIn(lab: string): ProcessIdentity | null {
  const identity = orNull((): ProcessIdentity => JSON.parse(readOwnFile(cloudFiles(lab).process)))
  return identity !== null && isAlive(identity) ? identity : null
}

/** Starts the stand-in unless it runs, and waits until it listens. @throws FlanneletteError `lab-state` */
export async function startStandIn({ name, switchNamespace }: CloudLab): Promise<void> {
  if (runningStandIn(name) !== null) return
  const { log } = cloudFiles(name)
  const started = startInNamespace(switchNamespace!, withOwnProgram(['flannelette', 'lab', 'stand-in', name]), log)
  if (await pollUntil(() => runningStandIn(name) !== null, { limitMs: LIMIT_MS, program: started })) return
  throw new FlanneletteError('lab-state', `the stand-in for the cloud did not start: ${lastLine(log)}`)
}

/**
 * Waits until each table that hosts use has the route of every host. A daemon is ready once its own table has it.
 * @throws FlanneletteError `lab-state`
 */
export async function awaitCloudRoutes(lab: string, hosts: readonly LabHost[], signal?: AbortSignal): Promise<void> {
  const unrouted = () => firstUnrouted(readVpc(lab), hosts)
  if (await pollUntil(() => unrouted() === undefined, { limitMs: LIMIT_MS, signal })) return
  const host = unrouted()
  if (host === undefined) return
  const why = lastLine(cloudFiles(lab).log) || 'the stand-in has logged no call'
  throw new FlanneletteError('lab-state', `the cloud has no route to ${host.name}: ${why}`)
}

function firstUnrouted(vpc: Vpc, hosts: readonly LabHost[]): LabHost | undefined {
  const used = vpcTables(vpc).filter((table) => vpc.instances.some(({ link }) => vpc.linkTables[link] === table))
  const isRouted = ({ name, subnet }: LabHost, table: string) =>
    vpc.routes.some((route) => route.table === table && route.destination === subnet && route.target === name)
  return hosts.find((host) => !used.every((table) => isRouted(host, table)))
}
