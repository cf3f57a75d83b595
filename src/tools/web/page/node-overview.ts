// The connections of a node, as its server reports them, and the packet that the views show for a failure.
import { createContext } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { Remedy } from '../../../base/remedy.ts'
import type { OverviewRow } from '../../connections/overview-data.ts'
import { isProblem } from '../../connections/verdict.ts'
import type { ClusterSnapshot, WhyQuestion } from '../cluster.ts'
import type { NodeVerdict } from '../node-verdict.ts'
import type { ClusterSource, NodeOverview } from '../source.ts'

export const PING_BYTES = 84

interface OverviewState {
  readonly overview?: NodeOverview
  readonly problem?: Remedy
}

export const LatestOverview = createContext<OverviewState>({})

/** Watches in every view, so that a failure is still listed when the user returns to the map. */
export function useNodeOverview(source: ClusterSource, cluster: ClusterSnapshot | undefined): OverviewState {
  const [state, setState] = useState<OverviewState>({})
  const isNode = cluster?.kind === 'node'
  useEffect(() => {
    setState({})
    if (!isNode) return
    return source.watchConnections?.({
      onValue: (overview) => setState({ overview }),
      onProblem: (problem) => setState({ problem }),
    })
  }, [source, isNode])
  return state
}

export function questionOfRow({ from, to, tcp, udp, size, endpoint }: OverviewRow['question']): WhyQuestion {
  const port = tcp ?? udp
  const sizeBytes = size ?? PING_BYTES
  const seen = endpoint === undefined ? {} : { endpoint }
  if (port === undefined) return { from, to, protocol: 'icmp', port: '', sizeBytes, ...seen }
  return { from, to, protocol: tcp === undefined ? 'udp' : 'tcp', port: `${port}`, sizeBytes, ...seen }
}

/** Returns the row that the page explains until the user chooses another. */
export function worstProblem([worst]: readonly OverviewRow[]): OverviewRow | undefined {
  return worst !== undefined && isProblem(worst) ? worst : undefined
}

/** Prefers a failed connection to a failed probe of doctor, and that to a slow connection. Returns `null` if nothing fails. */
export function questionOfFailure(overview: NodeOverview | undefined, verdict: NodeVerdict | null): WhyQuestion | null {
  const row = worstProblem(overview?.rows ?? [])
  const question = row?.failures ? row.question : (verdict?.failedProbe ?? row?.question)
  return question ? questionOfRow(question) : null
}
