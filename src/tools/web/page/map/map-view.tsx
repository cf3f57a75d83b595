// The Map view. The playground shows the packet that was sent last; a lab or a node an imagined or a recorded one.

import { useContext, useRef, useState } from 'preact/hooks'
import type { Journey } from '../../../trace/journey/journey.ts'
import type { ClusterSnapshot } from '../../cluster.ts'
import type { PacketLeg, Trip } from '../../path/trip.ts'
import type { ViewProps } from '../../source.ts'
import { Button, Card } from '../elements.tsx'
import { WithGlossary } from '../glossary/glossary.tsx'
import { refreshOf, revisionOf, useHash, useResponse } from '../hooks.ts'
import { ConnectionRows } from '../journey/connection-rows.tsx'
import { useConnections } from '../journey/connections.ts'
import { EndMark, focusPacketList, journeyKey, PacketList } from '../journey/packet-list.tsx'
import { PingCommand } from '../journey/ping-command.tsx'
import { namesOf, useJourneys } from '../journey/recent.ts'
import { useLanguage, useTexts } from '../language.tsx'
import { Problem } from '../problem.tsx'
import { hasQuestion, QuestionFields, useQuestion, useQuestionProblem } from '../question.tsx'
import { Rechecks } from '../verdict.tsx'
import { END_SIGNS, useHopTitle } from './hop-card.tsx'
import { PacketMap } from './packet-map.tsx'

export function MapView({ source, cluster }: ViewProps) {
  const { lastTrip, previewTrip } = source
  const { map } = useTexts()
  // The packet with which the view opens waits for Play; those that the user then sends start by themselves.
  const [first] = useState(lastTrip)
  if (lastTrip === undefined) {
    return (
      <WithGlossary>
        {cluster.kind === 'lab' && <ForNewcomers />}
        <LiveMap source={source} cluster={cluster} />
      </WithGlossary>
    )
  }
  if (lastTrip === null) return <MapAtRest source={source} cluster={cluster} note={map.nothingSent} />
  return (
    <>
      {previewTrip && <p class="map-note">{previewTrip.dependsOnChance ? map.previewOfChance : map.preview}</p>}
      <TripMap trip={previewTrip ?? lastTrip} cluster={cluster} autoplay={!previewTrip && lastTrip !== first} />
    </>
  )
}

/** The server of a lab also serves the playground. */
function ForNewcomers() {
  const { question, tour, hint } = useTexts().glossary.newcomer
  return (
    <p class="map-newcomer">
      {question} <a href={`playground#view=tour&lang=${useLanguage()}`}>{tour}</a> <span class="dim">{hint}</span>
    </p>
  )
}

function MapAtRest({ source, cluster, note }: ViewProps & { note: string }) {
  const { value, problem } = useResponse(() => source.network(), 'network', revisionOf(cluster, 0))
  return (
    <>
      <p class="map-note">{note}</p>
      {value && <PacketMap network={value} cluster={cluster} ways={[]} way={null} />}
      <Problem text={problem} />
    </>
  )
}

function LiveMap({ source, cluster }: ViewProps) {
  const { map, why } = useTexts()
  const question = useQuestion(cluster)
  const asked = JSON.stringify(question)
  const mistake = useQuestionProblem(question, cluster)
  // Recording slows the engine of a node that is in use, and the overview has its connections already.
  const [isRecording, setRecording] = useState(cluster.kind !== 'node')
  const { recent, problem: traceProblem, hasEngine } = useJourneys(source, cluster, '', isRecording)
  const { listed: journeys, ...rows } = useConnections(recent, '', cluster)
  const [choice, setChoice] = useState<{ journey: Journey; asked: string; timeMs: number } | null>(null)
  const [repeats, setRepeats] = useState(0)
  const rechecks = useContext(Rechecks)
  // Another question ends the choice of a recorded packet.
  const journey = choice?.asked === asked ? choice.journey : null
  // After a fault, the path of the demo's ping is out of date.
  const isUntouched = !hasQuestion(useHash()) && repeats === 0 && cluster.faults.length === 0
  const showsDemo = cluster.demoPing !== undefined && journey === null && isUntouched
  const isRecorded = journey !== null || showsDemo
  const ask = async () => {
    if (showsDemo) return source.demoTrip!()
    if (journey !== null) return source.tripOf!(journey, choice!.timeMs)
    return question.from === '' || question.to === '' || mistake ? null : source.trip!(question)
  }
  const { value, problem, isLoading } = useResponse(
    ask,
    journey ? journeyKey(journey) : `${showsDemo} ${asked}`,
    isRecorded ? null : revisionOf(cluster, repeats + rechecks),
    { round: isRecorded ? 0 : refreshOf(cluster), shown: (trip) => trip?.ways.map(({ stops }) => stops) },
  )
  // The last picture keeps its room while the next one loads, so that the controls below it do not jump.
  const kept = useRef<Omit<TripMapProps, 'cluster'> | null>(null)
  const isOutdated = value === undefined && isLoading
  if (!isOutdated) kept.current = value ? { trip: value, autoplay: journey !== null } : null
  const imagine = () => {
    setChoice(null)
    setRepeats(repeats + 1)
  }
  const slot = useRef<HTMLDivElement>(null)
  const choose = (chosen: Journey) => {
    setChoice({ journey: chosen, asked, timeMs: cluster.timeMs })
    slot.current!.scrollIntoView()
  }
  const listed = journey && recent.journeys.find((one) => journeyKey(one) === journeyKey(journey))
  return (
    <>
      {showsDemo && <p class="map-note">{map.recorded.ofDemo(question.from, question.to)}</p>}
      <div class="controls map-question">
        <QuestionFields question={question} cluster={cluster} />
        <Button text={map.show} onClick={imagine} />
        {!showsDemo && <p class="dim">{isRecorded ? map.recorded.isShown : why.nothingSent}</p>}
        {recent.journeys.length > 0 && <Button text={map.recorded.goToList} class="link" onClick={focusPacketList} />}
      </div>
      <Problem text={mistake ?? problem} />
      <div class="map-slot stack" aria-busy={isOutdated} ref={slot}>
        {kept.current && <TripMap {...kept.current} cluster={cluster} />}
        {isOutdated && <p class="dim">{why.reading}</p>}
      </div>
      {!kept.current && !isLoading && <MapAtRest source={source} cluster={cluster} note={map.chooseEnds} />}
      <div class="map-recorded" hidden={cluster.kind === 'node' && !hasEngine}>
        <Card
          title={map.recorded.title}
          about={hasEngine ? isRecording && !traceProblem && map.recorded.about : map.recorded.noEngine}
        >
          <Problem text={traceProblem} />
          {!isRecording && <Button text={map.recorded.start} onClick={() => setRecording(true)} />}
          {isRecording && hasEngine && <PingCommand cluster={cluster} />}
          <ConnectionRows {...rows} names={namesOf(cluster)} clock={cluster} />
          {recent.journeys.length > 0 && (
            <PacketList journeys={journeys} names={namesOf(cluster)} shown={listed ?? null} onChoose={choose} />
          )}
        </Card>
      </div>
    </>
  )
}

interface TripMapProps {
  readonly trip: Trip
  readonly cluster: ClusterSnapshot
  readonly autoplay: boolean
}

/** A trip opens where a packet is dropped, or where its fate is in doubt. */
function TripMap({ trip, cluster, autoplay }: TripMapProps) {
  const { map, terms } = useTexts()
  const titleOf = useHopTitle()
  const [chosen, setChosen] = useState<PacketLeg | null>(null)
  const { network, ways } = trip
  const isChosen = chosen !== null && ways.includes(chosen)
  const way = isChosen ? chosen : (ways.find(isInTrouble) ?? ways[0]!)
  const startAt = isInTrouble(way) ? way.stops.length - 1 : 0
  const outcomeOf = ({ leg, end, stops }: PacketLeg) =>
    terms.labelled(map.legs[leg], map.endsAt[end](titleOf(stops.at(-1)!)))
  return (
    <PacketMap
      network={network}
      cluster={cluster}
      ways={ways}
      way={way}
      startAt={startAt}
      autoplay={autoplay || isChosen}
    >
      <div class="map-legs row">
        {ways.map((leg, index) => (
          <button key={index} type="button" aria-pressed={leg === way} onClick={() => setChosen(leg)}>
            <LegEnd leg={leg} cluster={cluster} /> {leg.from} → {leg.to}
          </button>
        ))}
      </div>
      <p class="visually-hidden map-outcome" aria-live="polite" aria-atomic="true">
        {ways.map(outcomeOf).join(' ')}
      </p>
    </PacketMap>
  )
}

/** Where the hosts no longer show the end of a real packet, the verdict of the list still holds. */
function LegEnd({ leg: { leg, end, journey }, cluster }: { leg: PacketLeg; cluster: ClusterSnapshot }) {
  const { map } = useTexts()
  if (end === 'out-of-sight' && journey !== null) {
    return (
      <>
        <b>{map.legs[leg]}</b> <EndMark journey={journey} names={namesOf(cluster)} />
      </>
    )
  }
  return (
    <b class={{ delivered: 'good', dropped: 'bad', 'out-of-sight': '' }[end]}>
      {map.legs[leg]} <span aria-hidden="true">{END_SIGNS[end]}</span> {map.ends[end]}
    </b>
  )
}

function isInTrouble({ end, stops }: PacketLeg): boolean {
  return end === 'dropped' || stops.at(-1)!.evidence === 'unknown'
}
