// The Journey view: recent connections, their packets, and one packet step by step.

import { useEffect, useState } from 'preact/hooks'
import { hasFailed, type Journey } from '../../../trace/journey/journey.ts'
import { journeyTitle, journeyVerdictText } from '../../../trace/view/journey-text.ts'
import type { ClusterSnapshot } from '../../cluster.ts'
import type { RecentJourneys, ViewProps } from '../../source.ts'
import { Button, TextField } from '../elements.tsx'
import { setHash, useHash } from '../hooks.ts'
import { useTexts } from '../language.tsx'
import { Problem } from '../problem.tsx'
import { ConnectionRows } from './connection-rows.tsx'
import { useConnections } from './connections.ts'
import { journeyKey, PacketList } from './packet-list.tsx'
import { PingCommand } from './ping-command.tsx'
import { namesOf, useDemoPing, useJourneys } from './recent.ts'
import { StepList } from './steps.tsx'
import './journey.css'
import { concatBytes } from '../../../../base/bytes.ts'
import type { AddressNames } from '../../../trace/packet-trace.ts'
import { PcapngWriter } from '../../../trace/wireshark/pcapng-writer.ts'

/** Packets that start this close together are taken for a request and its responses. */
const EXCHANGE_NS = 100_000_000n

export function JourneyView({ source, cluster }: ViewProps) {
  const { journey: texts, terms, engine } = useTexts()
  const filter = useHash().get('filter') ?? ''
  const { recent: recorded, problem, hasEngine } = useJourneys(source, cluster, filter)
  const ofDemo = useDemoPing({ source, cluster })
  const recent = recorded.journeys.length === 0 && filter === '' ? (ofDemo ?? recorded) : recorded
  const [paused, setPaused] = useState<(RecentJourneys & { timeMs: number }) | null>(null)
  const [chosen, setChosen] = useState<Journey | null>(null)
  const { listed, ...rows } = useConnections(paused ?? recorded, filter, {
    kind: cluster.kind,
    timeMs: (paused ?? cluster).timeMs,
  })
  // A simulation changes only by an action of the user, who then wants to see its result.
  useEffect(() => {
    if (cluster.kind !== 'simulation') return
    setChosen(null)
    rows.onChoose(null)
  }, [cluster])
  // The filter may also come from a link.
  useEffect(() => {
    setPaused(null)
    setChosen(null)
  }, [filter])
  if (!hasEngine) return <p>{texts.noEngine}</p>
  const { journeys, omitted } = paused ?? recent
  const names = namesOf(cluster)
  const newest = journeys.at(-1)
  const held = chosen && presentState(chosen, journeys, cluster)
  const shown = held ?? followedJourney(recent === ofDemo ? journeys : listed)
  const chooseConnection = (key: string | null) => {
    rows.onChoose(key)
    setChosen(null)
  }
  return (
    <div class="journey stack">
      <section class="journey-packets" aria-label={texts.packets}>
        <div class="journey-tools controls">
          <TextField label={texts.filter} size={30} value={filter} onChange={(filter) => setHash({ filter })} />
          {cluster.kind !== 'simulation' && (
            <>
              <Button
                text={paused ? texts.resume : terms.pause}
                onClick={() => setPaused(paused ? null : { ...recent, timeMs: cluster.timeMs })}
              />
              <Button text={texts.followNewest} disabled={!held} onClick={() => setChosen(null)} />
            </>
          )}
          <Button
            text={texts.download}
            disabled={!newest}
            onClick={() => downloadCapture(journeys, names, cluster.name)}
          />
          <span class="dim">
            {texts.count(journeys.length, omitted, paused !== null && recent.journeys.at(-1) !== newest)}
          </span>
        </div>
        <Problem text={problem} />
        <p class="visually-hidden" aria-live="polite">
          {newest &&
            terms.labelled(journeyTitle(newest, names, engine.trace), journeyVerdictText(newest, names, engine.trace))}
        </p>
        {recent === ofDemo && (
          <p>
            {texts.ofDemo} <PingCommand cluster={cluster} />
          </p>
        )}
        <ConnectionRows {...rows} names={names} clock={cluster} onChoose={chooseConnection} />
        {shown && recent !== ofDemo && (
          <PacketList journeys={listed} names={names} shown={shown} onChoose={setChosen} />
        )}
      </section>
      {shown ? (
        <StepList journey={shown} names={names} onStep={() => setChosen(shown)} />
      ) : (
        <NoPackets filter={filter} cluster={cluster} />
      )}
    </div>
  )
}

/** Returns the first failed packet of the latest exchange; without a failure, its request. */
function followedJourney(journeys: readonly Journey[]): Journey | undefined {
  const startOf = ({ traces }: Journey) => traces[0].timeNs
  const latest = journeys.filter((journey) => startOf(journeys.at(-1)!) - startOf(journey) < EXCHANGE_NS)
  return latest.find(hasFailed) ?? latest[0]
}

/** A real packet stays on the screen when newer ones push it from the list; a simulated one may have been undone. */
function presentState(chosen: Journey, journeys: readonly Journey[], { kind }: ClusterSnapshot): Journey | null {
  if (journeys.includes(chosen)) return chosen
  return (
    journeys.find((journey) => journeyKey(journey) === journeyKey(chosen)) ?? (kind === 'simulation' ? null : chosen)
  )
}

function NoPackets({ filter, cluster }: { filter: string; cluster: ClusterSnapshot }) {
  const texts = useTexts().journey
  return (
    <div class="journey-empty">
      <h3>{filter === '' ? texts.noPackets : texts.noMatch(filter)}</h3>
      {filter !== '' && <p>{texts.filterSeesInner}</p>}
      <p>{texts.sendOne}</p>
      <PingCommand cluster={cluster} />
    </div>
  )
}

/** The browser reads the file some time after the click. */
const KEEP_FILE_MS = 60_000

function downloadCapture(journeys: readonly Journey[], names: AddressNames, clusterName: string): void {
  // A node whose VNI or port was changed appears once for each setting.
  const nodes = new Map(
    journeys.flatMap(({ traces }) => traces.map(({ node }) => [JSON.stringify(node), node] as const)),
  )
  const writer = new PcapngWriter([...nodes.values()], names)
  const bytes = concatBytes([writer.start(), ...journeys.map((journey) => writer.add(journey)), writer.end(0)])
  const link = document.createElement('a')
  link.href = URL.createObjectURL(new Blob([bytes.slice()], { type: 'application/x-pcapng' }))
  link.download = `${clusterName}.pcapng`
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), KEEP_FILE_MS)
}
