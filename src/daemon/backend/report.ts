// Reports of backends: the report without values, and the function that merges several reports.
import type { Feature } from '../../../dataplane/linux.ts'
import { type ConditionSeverity, severityOf } from '../../model/status/conditions.ts'
import type { DataplaneName } from '../../model/status/daemon-status.ts'
import { NO_PATHS, type PeerPath, type PeerPaths } from '../../model/status/peer-paths.ts'
import type { BackendReport } from './backend.ts'

/** A report without conditions, paths and counters. */
export function emptyReport(dataplane: DataplaneName): BackendReport {
  return {
    dataplane,
    why: null,
    driver: 'none',
    entropy: 'none',
    outerDf: 'clear',
    sourceCheck: 'off',
    conditions: [],
    paths: NO_PATHS,
    features: [],
    workerRestarts: [],
    workerThreads: [],
    rejectedSources: [],
    tracer: null,
    counters: () => ({}),
    traffic: null,
    pathLimits: () => new Map(),
    engines: () => [],
  }
}

/** The report of a backend that consists of several: the first report, completed by the others. */
export function mergeReports(first: BackendReport, ...others: readonly Partial<BackendReport>[]): BackendReport {
  const all: readonly Partial<BackendReport>[] = [first, ...others]
  const traffic = all.flatMap((report) => report.traffic ?? [])
  const workers = () => all.flatMap(({ tracer }) => tracer?.workers() ?? [])
  return {
    ...first,
    entropy: [...new Set(all.flatMap(({ entropy }) => entropy ?? []))].join(', over IPv6 '),
    conditions: all.flatMap(({ conditions }) => conditions ?? []),
    paths: all.reduce<PeerPaths>((merged, { paths }) => mergePaths(merged, paths ?? NO_PATHS), NO_PATHS),
    features: mergeFeatures(all.flatMap(({ features }) => features ?? [])),
    workerRestarts: all.flatMap(({ workerRestarts }) => workerRestarts ?? []),
    workerThreads: all.flatMap(({ workerThreads }) => workerThreads ?? []),
    rejectedSources: all
      .flatMap(({ rejectedSources }) => rejectedSources ?? [])
      .sort((a, b) => b.lastSeenMs - a.lastSeenMs),
    tracer: first.tracer === null ? null : { isStarted: first.tracer.isStarted, workers },
    counters: () => sumCounters(all.flatMap(({ counters }) => (counters === undefined ? [] : [counters()]))),
    // Underlay addresses of different tunnels are never equal.
    traffic: first.traffic === null ? null : () => new Map(traffic.flatMap((read) => [...read()])),
    pathLimits: () => new Map(all.flatMap(({ pathLimits }) => [...(pathLimits?.() ?? [])])),
    engines: () => all.flatMap(({ engines }) => engines?.() ?? []),
  }
}

/** Adds the counters of the same name. */
export function sumCounters(counters: readonly Readonly<Record<string, number>>[]): Readonly<Record<string, number>> {
  if (counters.length === 1) return counters[0]!
  const sums: Record<string, number> = {}
  for (const [name, value] of counters.flatMap((counts) => Object.entries(counts)))
    sums[name] = (sums[name] ?? 0) + value
  return sums
}

/** A feature is on when it is on in every report. */
function mergeFeatures(features: readonly Feature[]): readonly Feature[] {
  const merged = new Map<string, Feature>()
  for (const feature of features) {
    if (merged.get(feature.name)?.on !== false) merged.set(feature.name, feature)
  }
  return [...merged.values()]
}

/** Of two paths to one subnet, the one with the higher rank. */
function mergePaths(a: PeerPaths, b: PeerPaths): PeerPaths {
  if (a.size === 0 || b.size === 0) return a.size === 0 ? b : a
  const merged = new Map(a)
  for (const [subnet, path] of b) {
    const known = a.get(subnet)
    if (known === undefined || rankOf(path) > rankOf(known)) merged.set(subnet, path)
  }
  return merged
}

const REASON_RANK: Readonly<Record<ConditionSeverity, number>> = { normal: 1, notice: 2, degraded: 3, 'not-ready': 3 }

/** A direct path does not depend on the tunnel, nor on conditions of the tunnel. */
function rankOf({ kind, reason }: PeerPath): number {
  if (kind === 'direct') return 5
  if (kind === 'none') return 4
  return reason === null ? 0 : REASON_RANK[severityOf(reason)]
}
