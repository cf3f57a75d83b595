// The map with one packet: the picture, its controls, the hop in words, the leases, and the engine's steps and bytes.
import './map.css'
import type { ComponentChildren } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import type { Journey } from '../../../trace/journey/journey.ts'
import type { ClusterSnapshot } from '../../cluster.ts'
import type { Network } from '../../path/network.ts'
import { type PacketLeg, stepsAt } from '../../path/trip.ts'
import { namesOf } from '../journey/recent.ts'
import { StepList } from '../journey/steps.tsx'
import { useTexts } from '../language.tsx'
import { envelopeTitle } from '../picture/header-fields.ts'
import { ValueHues } from '../picture/value.tsx'
import { HopCard, useHopTitle } from './hop-card.tsx'
import { LeaseList, MapPicture, useMapPlan } from './map-picture.tsx'
import { PlayerControls, usePlayer } from './player.tsx'

/** Long enough to read one sentence. */
const HOP_MS = 3200

interface PacketMapProps {
  readonly network: Network
  readonly cluster: ClusterSnapshot
  /** A request and its reply, which share one picture. */
  readonly ways: readonly PacketLeg[]
  /** The one that is shown; `null` draws the map at rest. Another object starts again. */
  readonly way: PacketLeg | null
  /** The index of the first hop that is shown. */
  readonly startAt?: number
  /** Ignored if the user asks for reduced motion. */
  readonly autoplay?: boolean
  /** Stands beside the controls. */
  readonly children?: ComponentChildren
}

/** Binds P and the arrow keys, so a page has one. Its headings are h3 and h4. */
export function PacketMap(props: PacketMapProps) {
  const { network, cluster, ways, way, startAt = 0, autoplay = false, children } = props
  const player = usePlayer(way, { count: way?.stops.length ?? 1, startAt, autoplay, stopMs: HOP_MS })
  const { index } = player
  const [isOpen, setOpen] = useState(false)
  const { map } = useTexts()
  const titleOf = useHopTitle()
  const plan = useMapPlan(network, ways)
  return (
    <div class="map stack">
      <div class="map-scene">
        {way && (
          <PlayerControls player={player} position={titleOf(way.stops[index]!)} hasArrows={!(isOpen && way.journey)}>
            <PacketStrip way={way} index={index} />
          </PlayerControls>
        )}
        {children}
        {way && <HopCard network={network} way={way} index={index} />}
        <MapPicture network={network} plan={plan} way={way} index={index} onChoose={player.moveTo} />
        <ValueHues.Provider value={plan.huesFor(way?.stops ?? [])}>
          <LeaseList plan={plan} cluster={cluster} />
        </ValueHues.Provider>
      </div>
      {way?.journey && (
        <details class="map-inside foldout" open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
          <summary>{map.inside.title}</summary>
          {isOpen && <Inside cluster={cluster} journey={way.journey} stops={way.stops} index={index} />}
        </details>
      )}
    </div>
  )
}

/** The packet in one line, for a phone, where its full picture is far from the controls. It moves right from stop to stop. */
function PacketStrip({ way: { stops }, index }: { way: PacketLeg; index: number }) {
  const texts = useTexts()
  const headers = stops[index]!.headers.filter(({ layer }) => layer !== 'data')
  // The colour stands for "outer" and "inner", which would not fit.
  return (
    <div class="map-strip" aria-hidden="true" style={{ '--progress': index / Math.max(1, stops.length - 1) }}>
      {headers.map((header, depth) => (
        <span key={depth} data-part={header.part}>
          {envelopeTitle({ ...header, part: 'link' }, texts)}
        </span>
      ))}
    </div>
  )
}

interface InsideProps {
  readonly cluster: ClusterSnapshot
  readonly journey: Journey
  readonly stops: PacketLeg['stops']
  readonly index: number
}

/** A hop outside an engine opens at the step that is nearest to it. */
function Inside({ cluster, journey, stops, index }: InsideProps) {
  const { inside } = useTexts().map
  const names = useMemo(() => namesOf(cluster), [cluster])
  const steps = stepsAt(journey, stops[index]!)
  const telling = steps.find(({ step }) => step.kind === 'encap' || step.kind === 'decap' || step.kind === 'drop')
  const nearest =
    stops
      .slice(0, index)
      .flatMap((hop) => stepsAt(journey, hop))
      .at(-1) ?? journey.traces[0].steps[0]
  return (
    <>
      {steps.length === 0 && <p class="dim">{inside.nearest}</p>}
      <div class="journey stack">
        <StepList key={index} journey={journey} names={names} startAt={telling ?? steps[0] ?? nearest} />
      </div>
    </>
  )
}
