// The Journey view: recent packets, and one of them step by step.
import { useEffect, useState } from 'preact/hooks'
import { pluralize } from '../../../base/text.ts'
import { hasFailed, type Journey } from '../../../tools/trace/journey/journey.ts'
import type { AddressNames } from '../../../tools/trace/packet-trace.ts'
import { journeyTitle, journeyVerdictText } from '../../../tools/trace/view/journey-text.ts'
import type { ClusterSnapshot } from '../../cluster.ts'
import { type ClusterSource, NO_JOURNEYS, type RecentJourneys } from '../../source.ts'
import { Problem } from '../elements.tsx'
import { setHash, useHash } from '../hooks.ts'
import { downloadCapture } from './download.ts'
import { journeyKey, PacketList } from './packet-list.tsx'
import { Steps } from './steps.tsx'
import './journey.css'

/** Packets that start this close together are taken for a request and its answers. */
const EXCHANGE_NS = 100_000_000n

export function JourneyView({ source, cluster }: { source: ClusterSource; cluster: ClusterSnapshot }) {
  const filter = useHash().get('filter') ?? ''
  const { recent, problem } = useJourneys(source, filter)
  const [paused, setPaused] = useState<RecentJourneys | null>(null)
  const [chosen, setChosen] = useState<Journey | null>(null)
  // A simulation changes only by an action of the user, who then wants to see its result.
  useEffect(() => {
    if (cluster.kind === 'simulation') setChosen(null)
  }, [cluster])
  const { journeys, omitted } = paused ?? recent
  const names = namesOf(cluster)
  const newest = journeys.at(-1)
  const held = chosen && presentState(chosen, journeys, cluster)
  const shown = held ?? followedJourney(journeys)
  const applyFilter = (expression: string) => {
    setHash({ filter: expression })
    setPaused(null)
    setChosen(null)
  }
  return (
    <div class="journey">
      <section class="journey-packets" aria-label="Packets">
        <div class="journey-tools">
          <FilterForm filter={filter} onApply={applyFilter} />
          {cluster.kind !== 'simulation' && (
            <>
              <button type="button" onClick={() => setPaused(paused ? null : recent)}>
                {paused ? 'Resume' : 'Pause'}
              </button>
              <button type="button" disabled={!held} onClick={() => setChosen(null)}>
                Follow newest
              </button>
            </>
          )}
          <button type="button" disabled={!newest} onClick={() => downloadCapture(journeys, names, cluster.name)}>
            Download pcapng
          </button>
          <span class="dim">
            {pluralize(journeys.length, 'packet')}
            {omitted > 0 && `, ${omitted} not listed`}
            {paused && recent.journeys.at(-1) !== newest && '; newer ones wait'}
          </span>
        </div>
        <Problem text={problem} />
        <p class="visually-hidden" aria-live="polite">
          {newest && `${journeyTitle(newest, names)}: ${journeyVerdictText(newest, names)}`}
        </p>
        {shown && <PacketList journeys={journeys} names={names} shown={shown} onChoose={setChosen} />}
      </section>
      {shown ? <Steps journey={shown} names={names} onStep={() => setChosen(shown)} /> : <NoPackets filter={filter} />}
    </div>
  )
}

/** Returns the first failed packet of the latest exchange; without a failure, its request. */
function followedJourney(journeys: readonly Journey[]): Journey | undefined {
  const startOf = ({ traces }: Journey) => traces[0].timeNs
  const latest = journeys.filter((journey) => startOf(journeys.at(-1)!) - startOf(journey) < EXCHANGE_NS)
  return latest.find(hasFailed) ?? latest[0]
}

function useJourneys(source: ClusterSource, filter: string) {
  const [state, setState] = useState({ recent: NO_JOURNEYS, problem: '' })
  useEffect(() => {
    setState({ recent: NO_JOURNEYS, problem: '' })
    return source.watchJourneys(filter, {
      onValue: (recent) => setState({ recent, problem: '' }),
      onProblem: (problem) => setState(({ recent }) => ({ recent, problem })),
    })
  }, [source, filter])
  return state
}

/** A real packet stays on the screen when newer ones push it from the list; a simulated one may have been undone. */
function presentState(chosen: Journey, journeys: readonly Journey[], { kind }: ClusterSnapshot): Journey | null {
  if (journeys.includes(chosen)) return chosen
  return (
    journeys.find((journey) => journeyKey(journey) === journeyKey(chosen)) ?? (kind === 'simulation' ? null : chosen)
  )
}

function namesOf({ hosts }: ClusterSnapshot): AddressNames {
  const owners = hosts
    .flatMap((host) => [host, ...host.pods])
    .filter(({ name, addresses }) => !addresses.includes(name))
  return new Map(owners.flatMap(({ name, addresses }) => addresses.map((address) => [address, name] as const)))
}

function FilterForm({ filter, onApply }: { filter: string; onApply(expression: string): void }) {
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        onApply(`${new FormData(event.currentTarget).get('filter')}`.trim())
      }}
    >
      <input
        name="filter"
        defaultValue={filter}
        aria-label="Filter"
        placeholder="Filter as in tcpdump: icmp"
        spellcheck={false}
        autocomplete="off"
      />
      <button type="submit">Apply</button>
    </form>
  )
}

function NoPackets({ filter }: { filter: string }) {
  return (
    <div class="journey-empty">
      <h3>{filter === '' ? 'No packets yet' : `No packet matches “${filter}” yet`}</h3>
      <p>
        Send one from a pod to a pod on another host. Each step that a userspace dataplane takes with it appears here.
      </p>
    </div>
  )
}
