// Exercises: the panel that starts one, and the card with its story, prediction, hints, check and solution.
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { EXERCISES, type ExerciseText } from '../../lab/exercise-catalog.ts'
import type { ClusterSnapshot } from '../cluster.ts'
import { Problem } from '../page/elements.tsx'
import { actionText } from '../simulation/action-text.ts'
import { exerciseScenario, exerciseSolution, SIMULATED_EXERCISES } from '../simulation/exercises.ts'
import type { Simulation } from '../simulation/simulation.ts'
import { Panel, useAttempt } from './form.tsx'
import type { Session } from './session.ts'

const LISTED_FAILURES = 3

type Check = ReturnType<Simulation['check']>

/** Lists titles only, because the name of an exercise reveals its fault. */
export function ExercisePanel({ session }: { session: Session }) {
  const randomSeed = () => crypto.getRandomValues(new Uint16Array(1))[0]!
  return (
    <Panel title="Exercises" about="Each one starts a new cluster with a hidden fault. Find it, and repair it.">
      <div class="play-choices">
        {SIMULATED_EXERCISES.map((name) => (
          <button key={name} type="button" onClick={() => session.load(exerciseScenario(name, randomSeed()))}>
            {EXERCISES[name].title}
          </button>
        ))}
      </div>
    </Panel>
  )
}

/** Renders nothing outside an exercise. */
export function ExerciseCard({ session }: { session: Session }) {
  const [predicted, setPredicted] = useState<number>()
  const heading = useRef<HTMLHeadingElement>(null)
  useLayoutEffect(() => heading.current?.focus(), [])
  const name = SIMULATED_EXERCISES.find((known) => known === session.simulation.scenario.setup.exercise)
  if (name === undefined) return null
  const text = EXERCISES[name]
  const predict = (index: number) => {
    setPredicted(index)
    heading.current?.focus()
  }
  return (
    <section class="play-card" aria-label="Exercise">
      <h2 ref={heading} tabIndex={-1}>
        Exercise: {text.title}
      </h2>
      <p>{text.story}</p>
      {predicted === undefined ? (
        <fieldset class="play-choices">
          <legend>
            <strong>Predict first.</strong> {text.prediction.question}
          </legend>
          {text.prediction.choices.map((choice, index) => (
            <button key={choice} type="button" onClick={() => predict(index)}>
              {choice}
            </button>
          ))}
        </fieldset>
      ) : (
        <Progress session={session} text={text} predicted={predicted} />
      )}
    </section>
  )
}

function Progress({ session, text, predicted }: { session: Session; text: ExerciseText; predicted: number }) {
  const { simulation } = session
  const [hintCount, setHintCount] = useState(0)
  const [checked, setChecked] = useState<{ cluster: ClusterSnapshot; result: Check; repairs: readonly string[] }>()
  const { problem, attempt } = useAttempt()
  const check = (repairs: readonly string[]) =>
    setChecked({ cluster: session.cluster, result: simulation.check(), repairs })
  const solve = () => {
    const repairs = exerciseSolution(simulation.scenario)
    // The solution repairs the fault of the exercise, not the changes of the learner.
    const firstChange = simulation.scenario.actions.findIndex(({ kind }) => kind !== 'send')
    if (firstChange >= 0) session.seek(firstChange)
    for (const repair of repairs) session.apply(repair)
    check(repairs.map((repair) => actionText(repair)))
  }
  const current = checked?.cluster === session.cluster ? checked : undefined
  return (
    <>
      <p class="dim">Send packets to find the fault, repair it below, then check.</p>
      <div class="play-buttons">
        <button type="button" class="primary" onClick={() => check([])}>
          Check
        </button>
        <button
          type="button"
          aria-disabled={hintCount >= text.hints.length}
          onClick={() => setHintCount(hintCount + 1)}
        >
          Hint
        </button>
        <button type="button" onClick={() => attempt(solve)}>
          Solve
        </button>
      </div>
      <Problem text={problem} />
      <div aria-live="polite">
        {current && <Verdict result={current.result} />}
        {current?.repairs.map((repair) => (
          <p key={repair}>
            <strong>Repair:</strong> {repair}
          </p>
        ))}
        {current?.result.passed ? (
          <Explanation text={text} predicted={predicted} />
        ) : (
          text.hints.slice(0, hintCount).map((hint, index) => (
            <p key={hint}>
              <strong>
                Hint {index + 1} of {text.hints.length}:
              </strong>{' '}
              {hint}
            </p>
          ))
        )}
      </div>
    </>
  )
}

function Verdict({ result: { passed, probes } }: { result: Check }) {
  if (passed) return <p class="good">✓ Solved: all {probes.length} probes pass.</p>
  const failures = probes.filter((probe) => !probe.passed)
  return (
    <>
      <p class="bad">
        ✗ Not yet: {failures.length} of {probes.length} probes fail.
      </p>
      <ul>
        {failures.slice(0, LISTED_FAILURES).map(({ text }) => (
          <li key={text}>{text}</li>
        ))}
        {failures.length > LISTED_FAILURES && <li>and {failures.length - LISTED_FAILURES} more</li>}
      </ul>
    </>
  )
}

function Explanation({ text, predicted }: { text: ExerciseText; predicted: number }) {
  const { question, choices, answer } = text.prediction
  return (
    <>
      <p>{text.explanation}</p>
      <p>
        {question} Answer: <strong>{choices[answer]}</strong>.{' '}
        {predicted === answer ? 'Your prediction was right.' : `You predicted: ${choices[predicted]}.`}
      </p>
    </>
  )
}
