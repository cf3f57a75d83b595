// The Why view: the path of an imagined packet and of its reply, with every decision on it.

import { useContext, useState } from 'preact/hooks'
import { remedyText } from '../../../base/remedy.ts'
import type { Decision } from '../../why/path.ts'
import type { WhyLeg } from '../../why/walk.ts'
import { conclusionOf, decisionPlace, headingOf } from '../../why/wording.ts'
import { askWithFullSegment, type WhyAnswer } from '../full-segment.ts'
import type { ViewProps } from '../source.ts'
import { wordFor } from '../texts/translation.ts'
import { Button, Card } from './elements.tsx'
import { refreshOf, revisionOf, useIsWhyOff, useResponse } from './hooks.ts'
import { Reported, useTexts } from './language.tsx'
import { Problem } from './problem.tsx'
import { QuestionFields, useQuestion, useQuestionProblem } from './question.tsx'
import { RemedyText } from './remedy.tsx'
import { Rechecks } from './verdict.tsx'

const SIGNS = { passed: '✓', stopped: '✗', unknown: '?', 'out-of-sight': '–' } as const
const WORST_FIRST = ['stopped', 'unknown', 'out-of-sight', 'passed'] as const
const RESULTS = { yes: 'passed', no: 'stopped', unknown: 'unknown', 'not-here': 'out-of-sight' } as const

export function WhyView(props: ViewProps) {
  const { why } = useTexts()
  return useIsWhyOff() ? <p>{why.switchedOff}</p> : <Inquiry {...props} />
}

function Inquiry({ source, cluster }: ViewProps) {
  const { why } = useTexts()
  const question = useQuestion(cluster)
  const { from, to } = question
  const [repeats, setRepeats] = useState(0)
  const round = repeats + useContext(Rechecks)
  const mistake = useQuestionProblem(question, cluster)
  const ask = async () =>
    from === '' || to === '' || mistake ? null : askWithFullSegment({ source, cluster }, question)
  const { value, problem, isLoading } = useResponse(ask, JSON.stringify(question), revisionOf(cluster, round), {
    round: refreshOf(cluster),
    shown: (answer) =>
      answer && [answer.verdict, answer.ofFullSegment?.obstacle, answer.legs.map(({ decisions }) => decisions)],
  })
  return (
    <div class="stack">
      <div class="controls">
        <QuestionFields question={question} cluster={cluster} />
        {cluster.kind !== 'simulation' && <Button text={why.askAgain} onClick={() => setRepeats(repeats + 1)} />}
        <p class="dim">{isLoading ? why.reading : why.nothingSent}</p>
      </div>
      <Problem text={mistake ?? problem} />
      <div role="status" aria-busy={isLoading}>
        {value === null ? !mistake && why.typeAddress : value && <Verdict answer={value} />}
      </div>
      {value?.legs.map((leg) => (
        <Leg key={leg.name} leg={leg} />
      ))}
    </div>
  )
}

function Verdict({ answer }: { answer: WhyAnswer }) {
  const { words, fullSegment } = useTexts().why
  const [conclusion = '', ...notes] = conclusionOf(answer, words)
  const { ofFullSegment: full } = answer
  if (full) notes.unshift(fullSegment(full.sizeBytes), ...conclusionOf(full, words))
  return (
    <div class="why-verdict line" data-result={RESULTS[answer.verdict]}>
      <strong>{words.verdicts[answer.verdict]}</strong>
      <div>
        <b>
          <Reported text={remedyText(conclusion)} />
        </b>
        {notes.map((note, index) => (
          <div key={index}>{typeof note === 'string' ? <Reported text={note} /> : <RemedyText text={note} />}</div>
        ))}
      </div>
    </div>
  )
}

function Leg({ leg }: { leg: WhyLeg }) {
  const { why } = useTexts()
  return (
    <Card title={headingOf(leg, why.words)}>
      <ol class="why-path">
        {placesOf(leg.decisions).map((decisions, index) => {
          const worst = WORST_FIRST.find((wanted) => decisions.some(({ result }) => result === wanted))!
          return (
            <li key={index}>
              <b class="why-place" data-result={worst}>
                <Sign result={worst} /> {decisionPlace(decisions[0]!, why.words)}
              </b>
              <dl>
                {decisions.map(({ step, result, text }, row) => (
                  <div key={row} class={result === 'stopped' || result === 'unknown' ? 'row bad' : 'row'}>
                    <dt>
                      <Sign result={result} /> {wordFor(why.steps, step)}
                    </dt>
                    <dd>
                      <Reported text={text} />
                    </dd>
                  </div>
                ))}
              </dl>
            </li>
          )
        })}
      </ol>
    </Card>
  )
}

function Sign({ result }: { result: Decision['result'] }) {
  const { why } = useTexts()
  return (
    <span role="img" aria-label={why.results[result]}>
      {SIGNS[result]}
    </span>
  )
}

/** Groups consecutive decisions at the same place. */
function placesOf(decisions: readonly Decision[]): Decision[][] {
  const places: Decision[][] = []
  for (const decision of decisions) {
    if (places.at(-1)?.[0]?.where !== decision.where) places.push([])
    places.at(-1)!.push(decision)
  }
  return places
}
