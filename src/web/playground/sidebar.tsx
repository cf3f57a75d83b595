// The controls beside the views: the form that sends packets, the timeline of actions, and the link to the result.
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { ClusterSnapshot } from '../cluster.ts'
import { KeyHint } from '../page/elements.tsx'
import { useKeys } from '../page/hooks.ts'
import { useTexts } from '../page/language.tsx'
import { Pencil } from '../page/picture/part-box.tsx'
import { ViewLinks } from '../page/view-links.tsx'
import { actionText } from '../simulation/action-text.ts'
import { isLargeAction } from '../simulation/work.ts'
import { ExerciseCard } from './exercise.tsx'
import { withoutWhy, writeLink } from './link.ts'
import { ClusterPanel } from './new-cluster.tsx'
import { SendForm } from './send.tsx'
import type { Session } from './session.ts'

/** Renders the component again after each change of the session. */
function useChanges(session: Session): void {
  const [, setCluster] = useState(session.cluster)
  useLayoutEffect(() => session.subscribe(() => setCluster(session.cluster)), [session])
}

export function Task({ session }: { session: Session }) {
  useChanges(session)
  return <ExerciseCard key={session.generation} session={session} />
}

export function Sidebar({ session }: { session: Session }) {
  const { playground } = useTexts()
  useChanges(session)
  // The key resets the form for a new cluster, which may lack the pods that it has selected.
  return (
    <div class="play play-sidebar">
      <SendForm key={session.generation} session={session} />
      {!session.isExercise && (
        <p>
          <Pencil /> {playground.pressToChange}
        </p>
      )}
      <Timeline session={session} />
      <ViewLinks views={['journey', 'why', 'tables', 'traffic', 'topology', 'leases', 'backends']} />
      <ClusterPanel session={session} />
      <Share session={session} />
    </div>
  )
}

function Timeline({ session }: { session: Session }) {
  const texts = useTexts()
  const { timeline, exercise } = texts.playground
  const { position, outcome, scenario } = session.simulation
  const last = scenario.actions[position - 1]
  const isSend = last?.kind === 'send'
  const hidesCause = session.isExercise && !outcome?.succeeded
  const isReplaying = position < session.goal
  const next = scenario.actions[position]
  const back = () => session.seek(session.goal - 1)
  const forward = () => session.seek(session.goal + 1)
  const card = useRef<HTMLElement>(null)
  // A wide view hides the sidebar, and a key must not undo an action unseen.
  const ifShown = (action: () => void) => () => {
    if (card.current?.closest('[hidden]') === null) action()
  }
  useKeys({ b: ifShown(back), f: ifShown(forward) })
  // A disabled button would lose the focus; `seek` stops at both ends.
  return (
    <section class="play-card" aria-label={timeline.title} ref={card}>
      <div class="play-buttons">
        <button type="button" aria-disabled={position === 0} aria-keyshortcuts="b" onClick={back}>
          {timeline.back} <KeyHint name="B" />
        </button>
        <button
          type="button"
          aria-disabled={position === scenario.actions.length}
          aria-keyshortcuts="f"
          onClick={forward}
        >
          {timeline.forward} <KeyHint name="F" />
        </button>
      </div>
      <div role="status" aria-busy={isReplaying}>
        <p>
          <strong>{timeline.position(position, scenario.actions.length)}</strong>{' '}
          {outcome && isSend ? (
            <span class={outcome.succeeded ? 'good' : 'bad'}>
              {outcome.succeeded ? '✓' : '✗'}{' '}
              {hidesCause ? texts.terms.labelled(actionText(last, texts), exercise.failed) : outcome.text}
            </span>
          ) : (
            (outcome?.text ?? timeline.started)
          )}
        </p>
        {isReplaying && <p class="dim">{timeline.replaying(session.goal)}</p>}
        {!isReplaying && next !== undefined && isLargeAction(next) && <p>{timeline.nextIsLarge}</p>}
        {!isReplaying && !isSend && <p class="dim">{timeline.sendOne}</p>}
      </div>
    </section>
  )
}

function Share({ session }: { session: Session }) {
  const { share } = useTexts().playground
  const [last, setLast] = useState<{ cluster: ClusterSnapshot; link: string; isCopied: boolean }>()
  const { cluster } = session
  const copy = async (link: string) => {
    try {
      await navigator.clipboard.writeText(link)
      setLast({ cluster, link, isCopied: true })
    } catch {
      setLast({ cluster, link, isCopied: false })
    }
  }
  const copied = location.protocol === 'file:' ? share.copiedFromFile : share.copied
  const current = last?.cluster === cluster ? last : undefined
  return (
    <section aria-label={share.title}>
      <div class="play-buttons">
        <button type="button" onClick={() => copy(writeLink(session))}>
          {share.copy}
        </button>
        {session.isExercise && (
          <button type="button" onClick={() => copy(withoutWhy(writeLink(session)))}>
            {share.copyWithoutWhy}
          </button>
        )}
      </div>
      <p role="status">{current && (current.isCopied ? copied : share.refused)}</p>
      {current?.isCopied === false && <input readOnly aria-label={share.title} value={current.link} />}
    </section>
  )
}
