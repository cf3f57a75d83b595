// The picture of the tour: what the reader has built, the store, and a ping that travels.
import { useLayoutEffect, useState } from 'preact/hooks'
import { Prose, useTexts } from '../../page/language.tsx'
import { isMotionWanted } from '../../page/map/player.tsx'
import { boxId } from '../../page/picture/box.ts'
import { Envelopes } from '../../page/picture/envelopes.tsx'
import { HostPicture } from '../../page/picture/host-picture.tsx'
import { NetworkPicture, PacketLane } from '../../page/picture/network-picture.tsx'
import { BoxMarks, type PictureMarks } from '../../page/picture/part-box.tsx'
import { Value } from '../../page/picture/value.tsx'
import type { Texts } from '../../texts/languages.ts'
import type { NetworkHost } from '../../way/network.ts'
import type { Build, Trial } from './build.ts'
import { builtHost, builtUnderlay, plainFaces, type TourScene } from './built-plan.ts'
import { isBetweenHosts, type Moment, type PingCourse } from './moments.ts'
import type { TourStop } from './tour-stops.ts'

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
  readonly trial: Trial
  /** `null` until the first ping is sent. */
  readonly course: PingCourse | null
  /** True lets the packet of a new course travel; otherwise the picture shows its result at once. */
  readonly plays: boolean
  readonly touch: TourStop['touch']
  onChange(change: Partial<Build>): void
}

export function TourPicture({ trial, course, plays, touch, onChange }: PictureProps) {
  const texts = useTexts()
  const { tour } = texts
  const { build, hosts } = trial
  const { index, isTravelling, moveTo } = useTravel(course, plays)
  const [field, setField] = useState<FieldName>()
  const moment = course?.moments[index]
  const end = course === null || (isTravelling && index < course.end) ? undefined : course.moments[course.end]!.box
  const legIndex = moment?.leg === 'reply' ? 1 : 0
  const marks: PictureMarks = {
    here: moment?.box,
    last: end === undefined ? undefined : { id: end, end: course?.isAnswered ? 'delivered' : 'dropped' },
    origin: field && originOf(field, hosts[legIndex]!),
  }
  // On a phone the hosts stand below the packet, so the row that wrote a field may be out of sight.
  useLayoutEffect(() => {
    document.querySelector('.picture-box[data-origin=true]')?.scrollIntoView({ block: 'nearest' })
  }, [field])
  const scene: TourScene = { trial, touch, texts, onChange }
  const hostPictures = hosts.map((host) => (
    <HostPicture
      key={host.name}
      plan={builtHost(host, scene)}
      shape={build.hasBridges ? 'wired' : 'apart'}
      badge={build.store !== 'absent' && <span class="tour-daemon">flanneld</span>}
    />
  ))
  const flags = touch === 'length' ? trial.trip.ways[legIndex]?.flags : undefined
  return (
    <div class="tour-picture" data-touch={touch}>
      <BoxMarks.Provider value={marks}>
        {build.store !== 'absent' && <Store trial={trial} onChange={touch === 'store' ? onChange : undefined} />}
        <NetworkPicture hosts={hostPictures} underlay={[builtUnderlay(scene)]}>
          {moment && (
            <PacketLane caption={caption(moment, tour)}>
              <Envelopes
                faces={plainFaces(moment.headers, texts, flags)}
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
          {course !== null && moment && course.moments.length > 1 && (
            <label class="picture-foot tour-slider">
              {tour.picture.follow}
              <input
                type="range"
                min={0}
                max={course.moments.length - 1}
                value={index}
                aria-valuetext={caption(moment, tour)}
                onInput={(event) => moveTo(event.currentTarget.valueAsNumber)}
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
function useTravel(course: PingCourse | null, plays: boolean) {
  const start = () => {
    const isTravelling = plays && course !== null && isMotionWanted()
    return { course, isTravelling, index: isTravelling ? 0 : (course?.rest ?? 0) }
  }
  const [saved, save] = useState(start)
  const { index, isTravelling } = saved.course === course ? saved : start()
  const moveTo = (next: number) => save({ course, index: next, isTravelling: false })
  useLayoutEffect(() => {
    if (!isTravelling || course === null) return
    const timer =
      index < course.end
        ? setTimeout(() => save({ course, index: index + 1, isTravelling }), MOMENT_MS)
        : setTimeout(() => moveTo(course.rest), ARRIVAL_MS)
    return () => clearTimeout(timer)
  }, [course, index, isTravelling])
  return { index, isTravelling, moveTo }
}

function caption({ leg, stop }: Moment, { packet }: Texts['tour']): string {
  const place = packet.places[stop.place]
  return packet.caption(
    packet.legs[leg],
    isBetweenHosts({ stop }) ? place : `${stop.host} · ${stop.place === 'pod' ? stop.pod : place}`,
  )
}

function Store({
  trial: { build, leases },
  onChange,
}: {
  trial: Trial
  onChange: PictureProps['onChange'] | undefined
}) {
  const { picture } = useTexts().tour
  const isStopped = build.store === 'stopped'
  const content = (
    <>
      <span class="tour-store-name">
        <b>{isStopped ? picture.storeStopped : 'etcd'}</b>
        {onChange && <u>{isStopped ? picture.startStore : picture.stopStore}</u>}
      </span>
      {leases.map(({ host, subnet, mac, publicIp }) => (
        <span key={subnet} class="tour-lease">
          <span>{picture.lease(host)}</span> <Value text={subnet} /> <Value text={mac} /> <Value text={publicIp} />
        </span>
      ))}
    </>
  )
  if (onChange === undefined) return <div class="picture-store">{content}</div>
  const toggle = () => onChange({ store: isStopped ? 'running' : 'stopped' })
  return (
    <button type="button" class="picture-store" data-stopped={isStopped} onClick={toggle}>
      {content}
    </button>
  )
}
