// The view Learn: the reader builds the network, one thing at each hop, and a ping shows how far that takes it.

import { useMemo, useState } from 'preact/hooks'
import { Button, Slider } from '../../../tools/web/page/elements.tsx'
import { useHash } from '../../../tools/web/page/hooks.ts'
import { Prose, useTexts } from '../../../tools/web/page/language.tsx'
import { Envelopes } from '../../../tools/web/page/picture/envelopes.tsx'
import { Mapping, Value, ValueHues } from '../../../tools/web/page/picture/value.tsx'
import { goTo } from '../../../tools/web/page/places.ts'
import { type Build, changed, NOTHING_BUILT, tryPing } from './build.ts'
import { huesIn, plainFaces } from './built-plan.ts'
import { Guide } from './guide.tsx'
import { commandsAt, type HopCommand } from './hop-commands.ts'
import { followPing, type PingPath } from './moments.ts'
import { HOP_NAMES, type HopName, hopInLink, planTour, unexplainedAt } from './tour-hops.ts'
import { TourPicture } from './tour-picture.tsx'
import './tour.css'

interface Progress {
  readonly name: HopName
  readonly build: Build
  /** True once the reader has done what the hop asks for. */
  readonly isDone: boolean
  /** True if the last change came from the button. */
  readonly plays: boolean
}

const MAX_LENGTH_BYTES = 1550

export function TourView({ onExercise }: { onExercise(): void }) {
  const { tour } = useTexts()
  const { stops, values } = planTour()
  const name = hopInLink(useHash().get('stop'))
  const { start, change, touch, isReached } = stops[name]
  const [saved, save] = useState<Progress>()
  const progress = saved?.name === name ? saved : undefined
  const build = progress?.build ?? start
  const isDone = progress?.isDone ?? false
  const attempt = useMemo(() => tryPing(build), [build])
  const isOpening = name === 'pods' && !isDone
  const unexplained = useMemo(() => unexplainedAt(name), [name])
  const path = useMemo(
    () => (isOpening ? null : followPing(attempt.trip, unexplained)),
    [attempt, isOpening, unexplained],
  )
  const apply = (edit: Partial<Build>, plays = false) => {
    const next = changed(build, edit)
    save({ name, build: next, plays, isDone: plays || isDone || (isReached?.(next) ?? false) })
  }
  const turn = (index: number) => {
    save(undefined)
    goTo({ stop: HOP_NAMES[index]! })
  }

  const allWords = tour.stops(values)
  const words: { text: string; action?: string; result?: string } = allWords[name]
  const result = isDone ? words.result : undefined
  const addThing = change && !isDone ? () => apply(change, true) : undefined
  const run = name === 'summary' ? onExercise : addThing
  const picture = (
    <ValueHues.Provider value={huesIn(attempt)}>
      {touch === 'length' && <LengthBar build={build} onChange={apply} />}
      {name === 'summary' ? (
        <Summary />
      ) : (
        <TourPicture
          key={name}
          attempt={attempt}
          path={path}
          plays={progress?.plays ?? false}
          touch={touch}
          unexplained={unexplained}
          onChange={apply}
        />
      )}
    </ValueHues.Provider>
  )
  return (
    <Guide
      titles={HOP_NAMES.map((stop) => allWords[stop].title)}
      index={HOP_NAMES.indexOf(name)}
      picture={picture}
      action={run && { label: words.action!, run }}
      showsPages={!isOpening}
      onTurn={turn}
    >
      <p class="tour-text" data-done={result !== undefined}>
        <Prose text={words.text} />
      </p>
      <div aria-live="polite">
        {result && (
          <p class="tour-result">
            <Prose text={result} />
          </p>
        )}
        {path !== null && name !== 'summary' && <Outcome path={path} sentBytes={attempt.sentBytes} />}
      </div>
      <Commands commands={commandsAt(name, build)} />
      {name === 'summary' && <Button text={tour.summary.print} class="tour-print" onClick={() => print()} />}
    </Guide>
  )
}

function Outcome({ path: { isAnswered, moments, end }, sentBytes }: { path: PingPath; sentBytes: readonly number[] }) {
  const { outcome } = useTexts().tour
  if (isAnswered)
    return <p class="tour-outcome good">✓ {sentBytes.length > 1 ? outcome.fragmented(sentBytes) : outcome.answered}</p>
  const { leg, stop } = moments[end]!
  const isTooLong = stop.decision.kind === 'drop' && stop.decision.reason === 'mtu'
  const causes: Partial<Record<typeof stop.place, string>> = outcome.causes(stop.pod ?? stop.host)
  return (
    <p class="tour-outcome bad">
      ✗ {outcome.lost[leg]} {isTooLong ? outcome.tooLong : causes[stop.place]}
    </p>
  )
}

function Commands({ commands }: { commands: readonly HopCommand[] }) {
  const { tour } = useTexts()
  return (
    <div class="tour-commands text-row">
      <span class="dim">{tour.commands}</span>
      <ul class="map-terminal" lang="en">
        {commands.map(({ member, line }) => (
          <li key={`${member} ${line}`}>
            <span class="map-prompt">{member}#</span> <code>{line}</code>
          </li>
        ))}
      </ul>
    </div>
  )
}

/** The last picture of the tour, made to be printed: from the lease of host2 through three rows to the headers. */
function Summary() {
  const texts = useTexts()
  const { summary } = texts.tour
  const { finished, values, headers } = planTour()
  const { subnet, mac, publicIp } = finished.leases[1]!
  const rows = [
    { words: summary.route, from: subnet, to: values.nextHop },
    { words: summary.arp, from: values.nextHop, to: mac },
    { words: summary.fdb, from: mac, to: publicIp },
  ]
  return (
    <ol class="tour-summary stack">
      <li>
        <b>{summary.lease.title}</b>
        <span class="tour-lease text-row">
          <Value text={subnet} /> <Value text={mac} /> <Value text={publicIp} />
        </span>
        <span class="dim">{summary.lease.text}</span>
      </li>
      {rows.map(({ words, from, to }) => (
        <li key={words.title}>
          <b>{words.title}</b>
          <Mapping from={from} to={to} />
          <span class="dim">{words.text}</span>
        </li>
      ))}
      <li>
        <b>{summary.packet}</b>
        <Envelopes faces={plainFaces(headers, texts)} />
      </li>
    </ol>
  )
}

/** The length of the ping as a slider, and as a bar to scale against what the underlay carries. */
function LengthBar({ build, onChange }: { build: Build; onChange(change: Partial<Build>): void }) {
  const { sizeBytes, forbidsFragments } = build
  const texts = useTexts()
  const { length } = texts.tour
  const { values, headers } = planTour()
  const { overheadBytes, podMtuBytes, linkMtuBytes } = values
  const totalBytes = overheadBytes + sizeBytes
  const isTooLong = totalBytes > linkMtuBytes
  const width = (bytes: number) => ({ width: `${(100 * bytes) / (overheadBytes + MAX_LENGTH_BYTES)}%` })
  const resize = (bytes: number) => onChange({ sizeBytes: bytes })
  const added = plainFaces(headers, texts).filter(({ header }) => header.part === 'tunnel')
  return (
    <div class="length" data-too-long={isTooLong}>
      {/* biome-ignore lint/a11y/noLabelWithoutControl: Slider is its input */}
      <label class="tour-slider line">
        {length.slider}
        <Slider min={NOTHING_BUILT.sizeBytes} max={MAX_LENGTH_BYTES} value={sizeBytes} onMove={resize} />
      </label>
      <div class="length-brackets">
        <span style={width(overheadBytes)}>{overheadBytes}</span>
        <span style={width(podMtuBytes)}>{length.podMtu(podMtuBytes)}</span>
      </div>
      <div class="length-bar">
        <span class="length-room" style={width(linkMtuBytes)} />
        <span class="length-headers" style={width(overheadBytes)} />
        <span class="length-ping" style={width(sizeBytes)} />
      </div>
      <div class="length-brackets" data-below>
        <span style={width(linkMtuBytes)}>{length.linkMtu(linkMtuBytes)}</span>
      </div>
      <p class="row">
        <b class={isTooLong ? 'bad' : 'good'}>
          {overheadBytes} + {sizeBytes} = {totalBytes} {isTooLong ? length.tooLong : length.fits}
        </b>{' '}
        <span class="dim">
          {overheadBytes} = {added.map(({ header, title }) => `${header.bytes} ${title}`).join(' + ')}
        </span>
      </p>
      <label class="length-flag">
        <input
          type="checkbox"
          checked={forbidsFragments}
          onChange={(event) => onChange({ forbidsFragments: event.currentTarget.checked })}
        />
        {length.forbidFragments} <code>ping -M do</code>
      </label>
    </div>
  )
}
