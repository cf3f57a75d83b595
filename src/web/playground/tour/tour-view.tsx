// The view Learn: the reader builds the network, one thing at each hop, and a ping shows how far that takes it.
import './tour.css'
import { useMemo, useState } from 'preact/hooks'
import { setHash, useHash } from '../../page/hooks.ts'
import { Prose, useTexts } from '../../page/language.tsx'
import { ValueHues } from '../../page/picture/value.tsx'
import { type Build, changed, tryPing } from './build.ts'
import { huesIn } from './built-plan.ts'
import { Guide } from './guide.tsx'
import { LengthBar } from './length-bar.tsx'
import { followPing, type PingPath } from './moments.ts'
import { Summary } from './summary.tsx'
import { HOP_NAMES, type HopName, planTour, stopInLink } from './tour-hops.ts'
import { TourPicture } from './tour-picture.tsx'

/** What the reader has done at a hop. */
interface Progress {
  readonly name: HopName
  readonly build: Build
  /** True once the reader has done what the hop asks for. */
  readonly isDone: boolean
  /** True if the last change came from the button. */
  readonly plays: boolean
}

export function TourView({ onExercise }: { onExercise(): void }) {
  const { tour } = useTexts()
  const { stops, values } = planTour()
  const name = stopInLink(useHash().get('stop'))
  const { start, change, touch, isReached } = stops[name]
  const [saved, save] = useState<Progress>()
  const progress = saved?.name === name ? saved : undefined
  const build = progress?.build ?? start
  const isDone = progress?.isDone ?? false
  const attempt = useMemo(() => tryPing(build), [build])
  const isOpening = name === 'pods' && !isDone
  const path = useMemo(() => (isOpening ? null : followPing(attempt.trip)), [attempt, isOpening])
  const apply = (edit: Partial<Build>, plays = false) => {
    const next = changed(build, edit)
    save({ name, build: next, plays, isDone: plays || isDone || (isReached?.(next) ?? false) })
  }
  const turn = (index: number) => {
    save(undefined)
    setHash({ stop: HOP_NAMES[index]! })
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
      {name === 'summary' && (
        <button type="button" class="tour-print" onClick={() => print()}>
          {tour.summary.print}
        </button>
      )}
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
