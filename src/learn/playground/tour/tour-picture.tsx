// The picture of the tour: what the reader has built, the store, and a ping that travels.

import { useLayoutEffect, useState } from 'preact/hooks'
import { Slider } from '../../../tools/web/page/elements.tsx'
import { Prose, useTexts } from '../../../tools/web/page/language.tsx'
import { isMotionWanted } from '../../../tools/web/page/map/player.tsx'
import { boxId } from '../../../tools/web/page/picture/box.ts'
import { Envelopes } from '../../../tools/web/page/picture/envelopes.tsx'
import { HostPicture } from '../../../tools/web/page/picture/host-picture.tsx'
import { NetworkPicture, PacketLane } from '../../../tools/web/page/picture/network-picture.tsx'
import { BoxMarks, type PictureMarks } from '../../../tools/web/page/picture/part-box.tsx'
import { Value } from '../../../tools/web/page/picture/value.tsx'
import type { NetworkHost } from '../../../tools/web/path/network.ts'
import type { Texts } from '../../../tools/web/texts/languages.ts'
import type { Build, PingAttempt } from './build.ts'
import { builtHost, builtUnderlay, plainFaces, type TourScene } from './built-plan.ts'
import { isBetweenHosts, type Moment, type PingPath } from './moments.ts'
import type { TourHop } from './tour-hops.ts'

/** The fields that the tour explains, each with the part of the sending host that gives it its value. */
const FIELD_ORIGINS = {
  outerSource: 'nic',
  outerDestination: 'fdb',
  port: 'tunnel',
  vni: 'tunnel',
  sourceMac: 'tunnel',
  destinationMac: 'arp',
  source: 'pod',
  destination: 'route',
} as const
type FieldName = keyof typeof FIELD_ORIGINS

const MOMENT_MS = 380
/** The packet waits at its end before the picture returns to the moment that stays. */
const ARRIVAL_MS = 1200

interface PictureProps {
  readonly attempt: PingAttempt
  /** `null` until the first ping is sent. */
  readonly path: PingPath | null
  /** True lets the packet of a new path travel; otherwise the picture shows its result at once. */
  readonly plays: boolean
  readonly touch: TourHop['touch']
  readonly unexplained: TourScene['unexplained']
  onChange(change: Partial<Build>): void
}

export function TourPicture({ attempt, path, plays, touch, unexplained, onChange }: PictureProps) {
  const texts = useTexts()
  const { tour } = texts
  const { build, hosts } = attempt
  const { index, isTravelling, moveTo } = useTravel(path, plays)
  const [field, setField] = useState<FieldName>()
  const moment = path?.moments[index]
  const end = path === null || (isTravelling && index < path.end) ? undefined : path.moments[path.end]!.box
  const legIndex = moment?.leg === 'reply' ? 1 : 0
  const marks: PictureMarks = {
    here: moment?.box,
    last: end === undefined ? undefined : { id: end, end: path?.isAnswered ? 'delivered' : 'dropped' },
    origin: field && originOf(field, hosts[legIndex]!),
  }
  // On a phone the hosts stand below the packet, so the row that wrote a field may be out of sight.
  useLayoutEffect(() => {
    document.querySelector('.picture-box[data-origin=true]')?.scrollIntoView({ block: 'nearest' })
  }, [field])
  const scene: TourScene = { attempt, touch, unexplained, texts, onChange }
  const hostPictures = hosts.map((host) => (
    <HostPicture
      key={host.name}
      plan={builtHost(host, scene)}
      shape={build.hasBridges ? 'wired' : 'apart'}
      badge={build.store !== 'absent' && <span class="tour-daemon">flanneld</span>}
    />
  ))
  const flags = touch === 'length' ? attempt.trip.ways[legIndex]?.flags : undefined
  return (
    <div class="tour-picture" data-touch={touch}>
      <BoxMarks.Provider value={marks}>
        {build.store !== 'absent' && <Store attempt={attempt} touch={touch} onChange={onChange} />}
        <NetworkPicture hosts={hostPictures} underlay={[builtUnderlay(scene)]}>
          {moment && (
            <PacketLane caption={caption(moment, tour)}>
              <Envelopes
                faces={plainFaces(moment.headers, texts, flags, unexplained)}
                chosen={field}
                onChoose={touch === 'fields' ? (name) => setField(name as FieldName) : undefined}
              />
              {touch === 'fields' && (
                <p class="tour-origin" aria-live="polite">
                  {field && <Prose text={tour.packet.origins[field]} />}
                </p>
              )}
            </PacketLane>
          )}
          {path !== null && moment && path.moments.length > 1 && (
            // biome-ignore lint/a11y/noLabelWithoutControl: Slider is its input
            <label class="picture-foot tour-slider line">
              {tour.picture.follow}
              <Slider
                max={path.moments.length - 1}
                value={index}
                aria-valuetext={caption(moment, tour)}
                onMove={moveTo}
              />
            </label>
          )}
        </NetworkPicture>
      </BoxMarks.Provider>
    </div>
  )
}

function originOf(field: FieldName, sender: NetworkHost): string {
  const place = FIELD_ORIGINS[field]
  return boxId(place === 'pod' ? sender.pods[0]!.name : sender.name, place)
}

/** Returns the index of the moment to show. A timer runs only while the packet travels. */
function useTravel(path: PingPath | null, plays: boolean) {
  const start = () => {
    const isTravelling = plays && path !== null && isMotionWanted()
    return { path, isTravelling, index: isTravelling ? 0 : (path?.rest ?? 0) }
  }
  const [saved, save] = useState(start)
  const { index, isTravelling } = saved.path === path ? saved : start()
  const moveTo = (next: number) => save({ path, index: next, isTravelling: false })
  useLayoutEffect(() => {
    if (!isTravelling || path === null) return
    const timer =
      index < path.end
        ? setTimeout(() => save({ path, index: index + 1, isTravelling }), MOMENT_MS)
        : setTimeout(() => moveTo(path.rest), ARRIVAL_MS)
    return () => clearTimeout(timer)
  }, [path, index, isTravelling])
  return { index, isTravelling, moveTo }
}

function caption({ leg, stop, place: shownAt }: Moment, { packet }: Texts['tour']): string {
  const place = packet.places[shownAt]
  return packet.caption(
    packet.legs[leg],
    isBetweenHosts({ stop }) ? place : `${stop.host} · ${stop.place === 'pod' ? stop.pod : place}`,
  )
}

function Store({ attempt: { build, leases }, touch, onChange }: Pick<PictureProps, 'attempt' | 'touch' | 'onChange'>) {
  const { picture } = useTexts().tour
  const isStopped = build.store === 'stopped'
  const content = (
    <>
      <span class="tour-store-name">
        <b>{isStopped ? picture.storeStopped : 'etcd'}</b>
        {touch === 'store' && <u>{isStopped ? picture.startStore : picture.stopStore}</u>}
      </span>
      {leases.map(({ host, subnet, mac, publicIp }) => (
        <span key={subnet} class="tour-lease text-row">
          <span>{picture.lease(host)}</span> <Value text={subnet} /> <Value text={mac} /> <Value text={publicIp} />
        </span>
      ))}
    </>
  )
  if (touch !== 'store') return <div class="picture-store">{content}</div>
  const toggle = () => onChange({ store: isStopped ? 'running' : 'stopped' })
  return (
    <button type="button" class="picture-store" data-stopped={isStopped} onClick={toggle}>
      {content}
    </button>
  )
}
