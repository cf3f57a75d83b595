// The packets that engines have recorded, and the names of their addresses.
import { useEffect, useState } from 'preact/hooks'
import type { Remedy } from '../../../../base/remedy.ts'
import type { AddressNames } from '../../../trace/packet-trace.ts'
import { type ClusterSnapshot, tunnelHolderOf } from '../../cluster.ts'
import { type ClusterSource, NO_JOURNEYS, type RecentJourneys, type ViewProps } from '../../source.ts'
import { useResponse } from '../hooks.ts'

/** Only an engine records packets, so a cluster without one is not asked. */
export function useJourneys(source: ClusterSource, { hosts }: ClusterSnapshot, filter: string, isWanted = true) {
  const [state, setState] = useState<{ recent: RecentJourneys; problem: Remedy }>({ recent: NO_JOURNEYS, problem: '' })
  const hasEngine = hosts.some((host) => tunnelHolderOf(host) === 'engine')
  useEffect(() => {
    setState({ recent: NO_JOURNEYS, problem: '' })
    if (!hasEngine || !isWanted) return
    return source.watchJourneys(filter, {
      onValue: (recent) => setState({ recent, problem: '' }),
      onProblem: (problem) => setState(({ recent }) => ({ recent, problem })),
    })
  }, [source, filter, hasEngine, isWanted])
  return { ...state, hasEngine }
}

/** Returns the ping that the terminal of the demo has followed; `undefined` on any other page. */
export function useDemoPing({ source, cluster }: ViewProps): RecentJourneys | undefined {
  const ask = async () => {
    const journey = cluster.demoPing && (await source.demoTrip!()).ways[0]?.journey
    return journey ? { journeys: [journey], omitted: 0 } : undefined
  }
  return useResponse(ask, 'demo', null).value
}

export function namesOf({ hosts }: ClusterSnapshot): AddressNames {
  const owners = hosts
    .flatMap((host) => [host, ...host.pods])
    .filter(({ name, addresses }) => !addresses.includes(name))
  return new Map(owners.flatMap(({ name, addresses }) => addresses.map((address) => [address, name] as const)))
}
