// What has failed, followed by the steps of its remedy.

import { type Remedy, remedyFrom, stepsOf } from '../../../base/remedy.ts'
import { Reported } from './language.tsx'
import { RemedyText } from './remedy.tsx'

export function Problem({ text }: { text: Remedy | undefined }) {
  return text ? (
    <p class="problem" role="alert">
      <ProblemText text={text} />
    </p>
  ) : null
}

/** The first step of a problem is its message, which has no command. */
export function ProblemText({ text }: { text: Remedy }) {
  const [message, ...remedy] = stepsOf(text)
  return (
    <>
      <Reported text={message?.text ?? ''} />
      {remedy.length > 0 && (
        <>
          <br />
          <RemedyText text={remedyFrom(remedy)} />
        </>
      )}
    </>
  )
}
