// Exercises: the view that starts one, and the card with its story, prediction, hints, check and solution.

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { orNull } from '../../base/or-null.ts'
import { Button } from '../../tools/web/page/elements.tsx'
import { useHash } from '../../tools/web/page/hooks.ts'
import { useTexts } from '../../tools/web/page/language.tsx'
import { goTo } from '../../tools/web/page/places.ts'
import { Problem } from '../../tools/web/page/problem.tsx'
import { revealView, ViewLinks } from '../../tools/web/page/view-links.tsx'
import { EXERCISES } from '../../tools/web/texts/exercise-catalog.ts'
import { actionText } from '../simulation/action-text.ts'
import {
  exerciseScenario,
  exerciseScript,
  SIMULATED_EXERCISES,
  type SimulatedExercise,
} from '../simulation/exercises.ts'
import type { Scenario, Send } from '../simulation/scenario.ts'
import type { Simulation } from '../simulation/simulation.ts'
import { useAttempt } from './form.tsx'
import type { Session } from './session.ts'

type Check = ReturnType<Simulation['check']>

/** What a learner has done in an exercise, besides the actions that its link holds. */
interface Standing {
  readonly predicted?: number
  readonly hintCount: number
  /** `changesOf` the simulation at the last check. */
  readonly checked?: string
  /** True if that check has followed Solve. */
  readonly isRevealed?: boolean
}

/** Keeps the standing for as long as the tab is open. It is not in the link, which others get. */
function useStanding({ setup, seed }: Scenario) {
  const key = `exercise ${setup.exercise} ${seed}`
  // A browser may forbid the storage.
  const read = (): Standing => orNull(() => JSON.parse(sessionStorage.getItem(key)!)) ?? { hintCount: 0 }
  const [standing, setStanding] = useState(read)
  const note = (change: Partial<Standing>) => {
    const changed = { ...standing, ...change }
    setStanding(changed)
    orNull(() => sessionStorage.setItem(key, JSON.stringify(changed)))
  }
  return { standing, note }
}

/**
 * Starts a cluster with new addresses and another faulty host. `number` counts from 1, as in `lab exercise`.
 * Returns false if the user prefers to keep the present cluster.
 */
export function startExercise(session: Session, number: number): boolean {
  if (session.hasWork && !confirm(session.simulation.texts.playground.exercise.discard)) return false
  const seed = crypto.getRandomValues(new Uint16Array(1))[0]!
  session.start(exerciseScenario(SIMULATED_EXERCISES[number - 1]!, seed))
  goTo({ view: 'map' })
  scrollTo(0, 0)
  return true
}

/** Lists titles and stories only, because the name of an exercise reveals its fault. */
export function ExercisesView({ session }: { session: Session }) {
  const { playground, exercises } = useTexts()
  return (
    <>
      <p>{playground.exercise.about}</p>
      <ol class="play-exercises">
        {SIMULATED_EXERCISES.map((name, index) => (
          <li key={name} class="card framed">
            <Button text={exercises[name].title} class="link" onClick={() => startExercise(session, index + 1)} />
            <p>{exercises[name].story}</p>
          </li>
        ))}
      </ol>
    </>
  )
}

/** Renders nothing outside an exercise. */
export function ExerciseCard({ session }: { session: Session }) {
  const { playground, exercises, terms } = useTexts()
  const { standing, note } = useStanding(session.simulation.scenario)
  const heading = useRef<HTMLHeadingElement>(null)
  // The card is hidden until the view has changed to the map.
  useEffect(() => heading.current?.focus(), [])
  const name = SIMULATED_EXERCISES.find((known) => known === session.simulation.scenario.setup.exercise)
  if (name === undefined) return null
  const text = exercises[name]
  const predict = (index: number) => {
    note({ predicted: index })
    heading.current?.focus()
  }
  return (
    <section class="play play-card framed" aria-label={playground.exercise.label}>
      <h2 ref={heading} tabIndex={-1}>
        {terms.labelled(playground.exercise.label, text.title)}
      </h2>
      <p>{text.story}</p>
      {standing.predicted === undefined ? (
        <fieldset class="play-choices">
          <legend>
            <strong>{playground.exercise.predictFirst}</strong> {text.question}
          </legend>
          {text.choices.map((choice, index) => (
            <Button key={choice} text={choice} onClick={() => predict(index)} />
          ))}
        </fieldset>
      ) : (
        <Progress session={session} name={name} standing={standing} note={note} />
      )}
    </section>
  )
}

interface ProgressProps extends ReturnType<typeof useStanding> {
  readonly session: Session
  readonly name: SimulatedExercise
}

function Progress({ session, name, standing, note }: ProgressProps) {
  const texts = useTexts()
  const { exercise } = texts.playground
  const text = texts.exercises[name]
  const view = useHash().get('view')
  const { simulation } = session
  const { predicted, hintCount, checked, isRevealed } = standing
  const { problem, attempt } = useAttempt()
  const show = (probe: Send) => {
    session.apply(probe)
    if (view !== 'journey') goTo({ view: 'map' })
  }
  const reveal = (probe: Send) => {
    show(probe)
    revealView()
  }
  const check = (isRevealed: boolean) => {
    note({ checked: changesOf(simulation), isRevealed })
    const failure = simulation.check().probes.find(({ passed }) => !passed)
    if (failure !== undefined) show(failure.send)
  }
  const repairs = exerciseScript(simulation.scenario).solution
  const solve = () => {
    // The solution repairs the fault of the exercise, not the changes of the learner.
    const done = simulation.scenario.actions.slice(0, simulation.position)
    const firstChange = done.findIndex(({ kind }) => kind !== 'send')
    if (firstChange >= 0) session.seek(firstChange)
    for (const repair of repairs) session.apply(repair)
    check(true)
  }
  const changes = changesOf(simulation)
  const result = useMemo(() => (checked === changes ? simulation.check() : undefined), [checked, changes])
  return (
    <>
      <p class="dim">{exercise.task}</p>
      <div class="play-buttons">
        <Button text={exercise.check} class="primary" onClick={() => attempt(() => check(false))} />
        <Button
          text={exercise.hint}
          aria-disabled={hintCount >= text.hints.length}
          onClick={() => note({ hintCount: hintCount + 1 })}
        />
        <Button text={exercise.solve} onClick={() => attempt(solve)} />
      </div>
      <ViewLinks views={['journey', 'tables', 'topology']} />
      <Problem text={problem} />
      <div aria-live="polite">
        {result && <Verdict result={result} onShow={(probe) => attempt(() => reveal(probe))} />}
        {result &&
          isRevealed &&
          repairs.map((repair, index) => (
            <p key={index}>
              <strong>{exercise.repair}</strong> {actionText(repair, texts)}
            </p>
          ))}
        {result?.passed ? (
          <Explanation name={name} predicted={predicted!} />
        ) : (
          text.hints.slice(0, hintCount).map((hint, index) => (
            <p key={hint}>
              <strong>{exercise.hintNumber(index + 1, text.hints.length)}</strong> {hint}
            </p>
          ))
        )}
      </div>
    </>
  )
}

/** The result of a check holds while this stays the same: sending packets changes nothing. */
function changesOf({ scenario, position }: Simulation): string {
  return JSON.stringify(scenario.actions.slice(0, position).filter(({ kind }) => kind !== 'send'))
}

function Verdict({ result: { passed, probes, unguarded }, onShow }: { result: Check; onShow(probe: Send): void }) {
  const texts = useTexts()
  const { exercise } = texts.playground
  if (passed) return <p class="good">{exercise.solved(probes.length)}</p>
  const failures = probes.filter((probe) => !probe.passed)
  if (failures.length === 0) return <p class="bad">{exercise.unguarded(texts.terms.list(unguarded))}</p>
  return (
    <>
      <p class="bad">{exercise.notYet(failures.length, probes.length)}</p>
      <p class="dim">{exercise.firstShown}</p>
      <details>
        <summary>{exercise.failedProbes}</summary>
        <div class="play-choices">
          {failures.map(({ send }, index) => (
            <Button key={index} text={actionText(send, texts)} onClick={() => onShow(send)} />
          ))}
        </div>
      </details>
    </>
  )
}

function Explanation({ name, predicted }: { name: SimulatedExercise; predicted: number }) {
  const { playground, exercises } = useTexts()
  const { exercise } = playground
  const { question, choices, explanation } = exercises[name]
  const { answer } = EXERCISES[name].prediction
  return (
    <>
      <p>{explanation}</p>
      <p>
        {question} {exercise.answer} <strong>{choices[answer]}</strong>
        {exercise.fullStop} {predicted === answer ? exercise.right : exercise.predicted(choices[predicted]!)}
      </p>
    </>
  )
}
