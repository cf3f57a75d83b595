// The view Tour: each stop asks for a prediction, and then shows the answer in its picture. The last page leads on.
import { useState } from 'preact/hooks'
import { setHash } from '../../page/hooks.ts'
import { Prose, useTexts } from '../../page/language.tsx'
import { Drawing } from '../../page/map/drawing.tsx'
import { PacketMap } from '../../page/map/packet-map.tsx'
import { usePlayer } from '../../page/map/player.tsx'
import { Guide, usePageNumber } from './guide.tsx'
import { LeasePicture } from './lease-picture.tsx'
import { CHOICES, type ChoiceName, type PacketScene, planTour, type TourScene, type TourStop } from './tour-stops.ts'

export function TourView({ onExercise }: { onExercise(): void }) {
  const { tour } = useTexts()
  const { stops, values, last } = planTour()
  const [index, turn] = usePageNumber('stop', stops.length + 1)
  const [predictions, setPredictions] = useState<Partial<Record<TourStop['name'], ChoiceName>>>({})
  const words = tour.stops(values)
  const titles = [...stops.map(({ name }) => words[name].title), tour.end.title]
  const stop = stops[index]
  const predicted = stop && predictions[stop.name]
  const isAsking = stop !== undefined && predicted === undefined
  const scene = (isAsking ? stop.asking : stop?.answering) ?? last
  const picture = <Picture key={`${index} ${isAsking}`} scene={scene} isAsking={isAsking} />
  return (
    <Guide titles={titles} index={index} picture={picture} isAsking={isAsking} onTurn={turn}>
      {stop === undefined ? (
        <End onExercise={onExercise} />
      ) : (
        <Question
          stop={stop}
          predicted={predicted}
          onPredict={(choice) => setPredictions({ ...predictions, [stop.name]: choice })}
        />
      )}
    </Guide>
  )
}

/** One line for the first view of the playground. */
export function TourInvitation() {
  const { tour } = useTexts()
  return (
    <p class="guide-invitation">
      {tour.invitation}
      <button type="button" class="primary" onClick={() => leaveFor('tour')}>
        {tour.start}
      </button>
    </p>
  )
}

/** The button that calls this disappears with its view, so the focus moves to the tab of the new one. */
function leaveFor(view: 'tour' | 'backends' | 'leases'): void {
  setHash({ view })
  document.getElementById(`tab-${view}`)!.focus()
}

function Picture({ scene, isAsking }: { scene: TourScene; isAsking: boolean }) {
  if ('chapter' in scene) return <LeasePicture {...scene} />
  if (isAsking) return <SilentMap {...scene} />
  const { trip, from, until } = scene
  return <PacketMap network={trip.network} way={trip.ways[0]!} startAt={from} pauseAt={until} autoplay />
}

/** The drawing alone: the sentences and rows of the map would give the answer away. */
function SilentMap({ trip, from, until }: PacketScene) {
  const way = trip.ways[0]!
  const { index } = usePlayer(way, {
    count: way.stops.length,
    startAt: from,
    pauseAt: until,
    autoplay: true,
    stopMs: 0,
  })
  return (
    <div class="map guide-silent">
      <Drawing network={trip.network} way={way} index={index} />
    </div>
  )
}

interface QuestionProps {
  readonly stop: TourStop
  readonly predicted: ChoiceName | undefined
  onPredict(choice: ChoiceName): void
}

function Question({ stop, predicted, onPredict }: QuestionProps) {
  const { tour } = useTexts()
  const { setting, question, choices, answer } = tour.stops(planTour().values)[stop.name]
  if (predicted === undefined) {
    return (
      <>
        <p>
          <Prose text={setting} />
        </p>
        <fieldset class="guide-choices">
          <legend>
            {tour.predict} {question}
          </legend>
          {CHOICES.map((choice) => (
            <button key={choice} type="button" onClick={() => onPredict(choice)}>
              {choices[choice]}
            </button>
          ))}
        </fieldset>
      </>
    )
  }
  const isRight = predicted === stop.right
  return (
    <>
      <p class="dim">{question}</p>
      <p class="guide-answer" tabIndex={-1}>
        <strong class={isRight ? 'good' : 'bad'}>
          {isRight ? `✓ ${tour.right}` : `✗ ${tour.wrong(choices[predicted])}`}
        </strong>{' '}
        <Prose text={answer} />
      </p>
    </>
  )
}

function End({ onExercise }: { onExercise(): void }) {
  const { end } = useTexts().tour
  return (
    <>
      <p>{end.text}</p>
      <div class="guide-choices">
        <button type="button" class="primary" onClick={onExercise}>
          {end.exercise}
        </button>
        <button type="button" onClick={() => leaveFor('backends')}>
          {end.backends}
        </button>
        <button type="button" onClick={() => leaveFor('leases')}>
          {end.leases}
        </button>
      </div>
    </>
  )
}
