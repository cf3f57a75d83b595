// The same ping over udp, vxlan and host-gw, side by side, with what each costs. Every picture is a cluster of its own.
import { useMemo, useState } from 'preact/hooks'
import { BACKENDS } from '../../config/backend-rows.ts'
import { Prose, useTexts } from '../../tools/web/page/language.tsx'
import { END_SIGNS, Sentence, useHopTitle } from '../../tools/web/page/map/hop-card.tsx'
import { MapPicture, useMapPlan } from '../../tools/web/page/map/map-picture.tsx'
import { PlayerControls, usePlayer } from '../../tools/web/page/map/player.tsx'
import { figuresOf, type PacketLeg, type Trip } from '../../tools/web/path/trip.ts'
import type { Texts } from '../../tools/web/texts/languages.ts'
import { tripIn } from '../simulation/sample-trip.ts'
import type { Setup, SimulatedBackend } from '../simulation/scenario.ts'
import { FIRST_PING } from './session.ts'
import './backends.css'
import '../../tools/web/page/map/map.css'

const SWITCHES = ['hasRouter', 'directRouting', 'isUserspace'] as const
/** There is no sentence to read, and the point is which packet arrives first. */
const HOP_MS = 1000

type Switches = Readonly<Record<(typeof SWITCHES)[number], boolean>>

type Note = keyof Texts['map']['backends']['notes']

/** Chooses the note below each picture. The keys have the order of the pictures. */
const NOTES: Readonly<Record<SimulatedBackend, (way: PacketLeg, switches: Switches) => Note>> = {
  udp: () => 'udp',
  vxlan: ({ stops }, { directRouting }) => {
    if (stops.some(({ decision }) => decision.kind === 'route-direct')) return 'direct'
    return directRouting ? 'fallback' : 'vxlan'
  },
  'host-gw': ({ end }) => (end === 'dropped' ? 'noLink' : 'hostGw'),
}
const COMPARED = Object.keys(NOTES) as SimulatedBackend[]

function setupOf(encapsulation: SimulatedBackend, { hasRouter, directRouting, isUserspace }: Switches): Setup {
  const { hasDirectRouting, forwarders } = BACKENDS[encapsulation]
  return {
    hosts: 2,
    encapsulation,
    ...(hasRouter && { routed: ['host2'] }),
    ...(hasDirectRouting && { directRouting }),
    ...(forwarders.includes('kernel') && !isUserspace && { kernel: ['host1', 'host2'] }),
  }
}

export function Backends() {
  const { backends, controls } = useTexts().map
  const [switches, setSwitches] = useState<Switches>({ hasRouter: false, directRouting: false, isUserspace: false })
  const trips = useMemo(() => COMPARED.map((backend) => tripIn(setupOf(backend, switches), FIRST_PING)), [switches])
  // Position 0 shows every packet on the wire, or where it dies. Position N is stop N of each.
  const count = 1 + Math.max(...trips.map(({ ways }) => ways[0]!.stops.length))
  const player = usePlayer(trips, { count, startAt: 0, autoplay: false, stopMs: HOP_MS })
  return (
    <div class="backends">
      <div class="backends-controls line row">
        <PlayerControls player={player} position={player.index === 0 ? backends.onWire : controls.stop(player.index)} />
        <div class="backends-switches row">
          {SWITCHES.map((name) => (
            <label key={name}>
              <input
                type="checkbox"
                checked={switches[name]}
                onChange={(event) => setSwitches({ ...switches, [name]: event.currentTarget.checked })}
              />
              {backends.switches[name]}
            </label>
          ))}
        </div>
      </div>
      <div class="backends-cards">
        {COMPARED.map((backend, at) => (
          <BackendCard key={backend} backend={backend} trip={trips[at]!} position={player.index} switches={switches} />
        ))}
      </div>
    </div>
  )
}

function BackendCard(props: { backend: SimulatedBackend; trip: Trip; position: number; switches: Switches }) {
  const { backend, trip, position, switches } = props
  const { backends, ends } = useTexts().map
  const titleOf = useHopTitle()
  const plan = useMapPlan(trip.network, trip.ways)
  const way = trip.ways[0]!
  const { stops, end } = way
  const onWire = end === 'delivered' ? stops.findIndex(({ place }) => place === 'underlay') : stops.length - 1
  const index = position === 0 ? onWire : Math.min(position, stops.length) - 1
  const figures = figuresOf(trip)
  return (
    <section class="backends-card" aria-label={backend} data-end={end}>
      <h3>
        {backend}{' '}
        <span class={end === 'dropped' ? 'bad' : 'good'}>
          {END_SIGNS[end]} {ends[end]}
        </span>
      </h3>
      <dl>
        <Figure label={backends.overhead} value={figures && `${figures.overheadBytes} B`} />
        <Figure label={backends.mtu} value={figures?.mtuBytes} />
        <Figure label={backends.crossings} value={figures?.crossings} />
      </dl>
      <div>
        <p>
          <Prose text={backends.notes[NOTES[backend](way, switches)]} />
        </p>
        {end === 'dropped' && (
          <p class="problem">
            <Sentence stop={stops.at(-1)!} />
          </p>
        )}
      </div>
      <p class="dim">
        {index + 1}/{stops.length} {titleOf(stops[index]!)}
      </p>
      <MapPicture network={trip.network} plan={plan} way={way} index={index} />
    </section>
  )
}

function Figure({ label, value }: { label: string; value: string | number | null | undefined }) {
  return (
    <div>
      <dt>{label}</dt>
      <dd>{value ?? '–'}</dd>
    </div>
  )
}
