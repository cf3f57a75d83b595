// The controls beside the views: the timeline of actions, the forms that add one, and the link to the result.
import { Fragment } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import type { ClusterSnapshot } from '../cluster.ts'
import { KeyHint } from '../page/elements.tsx'
import { useKeys } from '../page/hooks.ts'
import { ClusterPanel, HostPanel, LeasePanel, PodPanel, UnderlayPanel } from './changes.tsx'
import { ExerciseCard, ExercisePanel } from './exercise.tsx'
import { writeLink } from './link.ts'
import { SendForm } from './send.tsx'
import type { Session } from './session.ts'

export function Sidebar({ session }: { session: Session }) {
  const [, setCluster] = useState(session.cluster)
  useLayoutEffect(() => session.subscribe(() => setCluster(session.cluster)), [session])
  // The keys reset the forms for a new cluster, which may lack the hosts that they have selected.
  return (
    <div class="play">
      <Fragment key={session.generation}>
        <ExerciseCard session={session} />
        <SendForm session={session} />
      </Fragment>
      <Timeline session={session} />
      <div>
        <Fragment key={session.generation}>
          <HostPanel session={session} />
          <LeasePanel session={session} />
          <PodPanel session={session} />
          <UnderlayPanel session={session} />
          <ExercisePanel session={session} />
        </Fragment>
        <ClusterPanel session={session} />
      </div>
      <Share session={session} />
    </div>
  )
}

function Timeline({ session }: { session: Session }) {
  const { position, outcome, scenario } = session.simulation
  const isSend = scenario.actions[position - 1]?.kind === 'send'
  const back = () => session.seek(session.simulation.position - 1)
  const forward = () => session.seek(session.simulation.position + 1)
  useKeys({ b: back, f: forward })
  // A disabled button would lose the focus; `seek` stops at both ends.
  return (
    <section class="play-card" aria-label="Timeline">
      <div class="play-buttons">
        <button type="button" aria-disabled={position === 0} aria-keyshortcuts="b" onClick={back}>
          Back <KeyHint name="B" />
        </button>
        <button
          type="button"
          aria-disabled={position === scenario.actions.length}
          aria-keyshortcuts="f"
          onClick={forward}
        >
          Forward <KeyHint name="F" />
        </button>
      </div>
      <div role="status">
        <p>
          <strong>
            Action {position} of {scenario.actions.length}:
          </strong>{' '}
          {outcome && isSend ? (
            <span class={outcome.succeeded ? 'good' : 'bad'}>
              {outcome.succeeded ? '✓' : '✗'} {outcome.text}
            </span>
          ) : (
            (outcome?.text ?? 'the cluster has started')
          )}
        </p>
        {!isSend && <p class="dim">Send a packet to see what happens.</p>}
      </div>
    </section>
  )
}

function Share({ session }: { session: Session }) {
  const [notice, setNotice] = useState<{ cluster: ClusterSnapshot; text: string }>()
  const { cluster } = session
  const copyLink = async () => {
    const link = writeLink(session)
    try {
      await navigator.clipboard.writeText(link)
      const advice =
        location.protocol === 'file:'
          ? ' On another computer, append its part from # on to the address of the playground.'
          : ''
      setNotice({ cluster, text: `Link copied.${advice}` })
    } catch {
      setNotice({ cluster, text: 'The browser refuses access to the clipboard; copy the link from the address bar.' })
    }
  }
  return (
    <section aria-label="Share">
      <div class="play-buttons">
        <button type="button" onClick={copyLink}>
          Copy link
        </button>
      </div>
      <p role="status">{notice?.cluster === cluster && notice.text}</p>
    </section>
  )
}
