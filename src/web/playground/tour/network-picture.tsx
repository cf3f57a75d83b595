// The picture of the tour: two hosts, what lies between them, and the packet beside the box that it is in.
import './network-picture.css'
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { Prose, useTexts } from '../../page/language.tsx'
import { isMotionWanted } from '../../page/map/player.tsx'
import type { Texts } from '../../texts/languages.ts'
import { type Build, boxName, isToPod, type Trial } from './build.ts'
import { Envelopes, FIELD_ORIGINS, type FieldName } from './envelopes.tsx'
import { BoxMarks, HostPicture, PartBox } from './host-picture.tsx'
import { isBetweenHosts, type Moment, type PingCourse } from './moments.ts'
import type { TourStop } from './tour-stops.ts'
import { Value } from './value.tsx'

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

export function NetworkPicture({ trial, course, plays, touch, onChange }: PictureProps) {
  const { tour } = useTexts()
  const { build, hosts } = trial
  const { index, isTravelling, moveTo } = useTravel(course, plays)
  const [field, setField] = useState<FieldName>()
  const moment = course?.moments[index]
  const end = course === null || (isTravelling && index < course.end) ? undefined : course.moments[course.end]!.box
  const sender = hosts[moment?.leg === 'reply' ? 1 : 0]!.name
  const marks = {
    here: moment?.box,
    [course?.isAnswered ? 'arrived' : 'lost']: end,
    origin: field && boxName(sender, FIELD_ORIGINS[field]),
  }
  // On a phone the hosts stand below the packet, so the row that wrote a field may be out of sight.
  useLayoutEffect(() => {
    document.querySelector('.tour-box[data-origin=true]')?.scrollIntoView({ block: 'nearest' })
  }, [field])
  const toggleRow = (box: string) => {
    const { deleted } = build
    onChange({ deleted: deleted.includes(box) ? deleted.filter((other) => other !== box) : [...deleted, box] })
  }
  const newMac = () => onChange({ macChanges: build.macChanges + 1 })
  return (
    <BoxMarks.Provider value={marks}>
      {build.store !== 'absent' && <Store trial={trial} onChange={touch === 'store' ? onChange : undefined} />}
      <div class="tour-network" data-touch={touch}>
        {hosts.map((host, position) => (
          <HostPicture
            key={host.name}
            host={host}
            build={build}
            showsTables={touch !== 'length'}
            onToggleRow={touch === 'rows' ? toggleRow : undefined}
            onNewMac={touch === 'store' && position === 1 ? newMac : undefined}
          />
        ))}
        <Underlay trial={trial} />
        {moment && (
          <Packet moment={moment}>
            <Envelopes headers={moment.headers} chosen={field} onChoose={touch === 'fields' ? setField : undefined} />
            {touch === 'fields' && (
              <p class="tour-origin" aria-live="polite">
                {field && <Prose text={tour.packet.origins[field]} />}
              </p>
            )}
          </Packet>
        )}
        {course !== null && moment && course.moments.length > 1 && (
          <label class="tour-slider">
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
      </div>
    </BoxMarks.Provider>
  )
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

/** Stands in the lane between the hosts, as high as the box that the packet is in. */
function Packet({ moment, children }: { moment: Moment; children: ComponentChildren }) {
  const { tour } = useTexts()
  const lane = useRef<HTMLDivElement>(null)
  useLayoutEffect(() => {
    const element = lane.current!
    const box = element.parentElement!.querySelector('[data-here=true]')?.getBoundingClientRect()
    if (box === undefined) return
    const { top, height } = element.getBoundingClientRect()
    const share = (box.top + box.height / 2 - top) / height
    element.style.setProperty('--depth', `${Math.max(0, Math.min(share, 1))}`)
  })
  return (
    <div ref={lane} class="tour-lane">
      <figure class="tour-packet">
        <figcaption>{caption(moment, tour)}</figcaption>
        {children}
      </figure>
    </div>
  )
}

function Underlay({ trial: { trip, build } }: { trial: Trial }) {
  const { picture } = useTexts().tour
  const { router } = trip.network
  return (
    <div class="tour-underlay">
      {router === null ? (
        <PartBox name="underlay" kind="wire">
          {picture.wire}
        </PartBox>
      ) : (
        <PartBox name="router" kind="router">
          <b>{picture.router}</b> {!isToPod(build) && <Value text={build.to} />}
          <span class="tour-note dim">
            {picture.knows}{' '}
            {router.routes.map(({ subnet }) => (
              <Value key={subnet} text={subnet} />
            ))}
          </span>
        </PartBox>
      )}
    </div>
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
  if (onChange === undefined) return <div class="tour-store">{content}</div>
  const toggle = () => onChange({ store: isStopped ? 'running' : 'stopped' })
  return (
    <button type="button" class="tour-store" data-stopped={isStopped} onClick={toggle}>
      {content}
    </button>
  )
}
