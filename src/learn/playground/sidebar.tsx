// The controls beside the views: the form that sends packets, the timeline of actions, and the link to the result.

import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { BACKENDS } from '../../config/backend-rows.ts'
import type { ClusterSnapshot } from '../../tools/web/cluster.ts'
import { Button, Choice, optionsOf } from '../../tools/web/page/elements.tsx'
import { useKeys } from '../../tools/web/page/hooks.ts'
import { useTexts } from '../../tools/web/page/language.tsx'
import { Pencil } from '../../tools/web/page/picture/part-box.tsx'
import { PROTOCOL_OPTIONS } from '../../tools/web/page/question.tsx'
import { revealView, ViewLinks } from '../../tools/web/page/view-links.tsx'
import type { Texts } from '../../tools/web/texts/languages.ts'
import { actionText } from '../simulation/action-text.ts'
import { handoutLink } from '../simulation/link-format.ts'
import { RANGES, type Send, type Setup, SIMULATED_DEVICES, type SimulatedBackend } from '../simulation/scenario.ts'
import { isLargeAction } from '../simulation/work.ts'
import { ExerciseCard } from './exercise.tsx'
import { either, type Fields, Form } from './form.tsx'
import { writeLink } from './link.ts'
import { FIRST_PING, type Session } from './session.ts'

/** The value of the choice for an address, which no pod or host has as its name. */
const TYPED_ADDRESS = 'address'

/** The choices of the form, each of which fits any number of hosts. */
interface Choices extends Pick<Setup, 'hosts' | 'encapsulation'> {
  readonly kernel: 'none' | 'first' | 'all'
  readonly hasRouter: boolean
  readonly directRouting: boolean
}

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
    <div class="play play-sidebar stack">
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
    <section class="play-card framed" aria-label={timeline.title} ref={card}>
      <div class="play-buttons">
        <Button text={timeline.back} shortcut="b" aria-disabled={position === 0} onClick={back} />
        <Button text={timeline.forward} shortcut="f" aria-disabled={next === undefined} onClick={forward} />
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
        <Button text={share.copy} onClick={() => copy(writeLink(session))} />
        {session.isExercise && (
          <Button
            text={share.copyWithoutWhy}
            onClick={() => copy(handoutLink(location.href, session.simulation.scenario))}
          />
        )}
      </div>
      <p role="status">{current && (current.isCopied ? copied : share.refused)}</p>
      {current?.isCopied === false && <input readOnly aria-label={share.title} value={current.link} />}
    </section>
  )
}

function packetFields({ terms, playground: { send } }: Texts): Fields<Send> {
  return {
    protocol: { label: terms.protocol, options: PROTOCOL_OPTIONS },
    sizeBytes: { label: terms.size, range: RANGES.sizeBytes },
    count: { label: send.count, range: RANGES.count },
    mayFragment: { label: send.dontFragment, options: either(send.set, send.clear) },
  }
}

function SendForm({ session }: { session: Session }) {
  const texts = useTexts()
  const { terms, playground } = texts
  const [from, setFrom] = useState(FIRST_PING.from)
  const [to, setTo] = useState(FIRST_PING.to)
  const [last, setLast] = useState<Send>({ ...FIRST_PING, to: '10.244.99.7' })
  const { hosts } = session.cluster
  const members = [...hosts.flatMap(({ pods }) => pods), ...hosts].map(({ name }) => name)
  const isTyped = to === TYPED_ADDRESS
  const send = (edits: Partial<Send>) => {
    const packet = { ...last, ...edits, from }
    session.apply(isTyped ? packet : { ...packet, to })
    setLast(packet)
    revealView()
  }
  return (
    <section aria-label={playground.send.title}>
      <h2>{playground.send.title}</h2>
      <Form<Send>
        fields={{
          ...(isTyped && { to: { label: playground.send.destination, format: 'address', fillsRow: true } }),
          ...packetFields(texts),
        }}
        values={{ count: 1, mayFragment: false, ...last }}
        submit={playground.send.submit}
        onSubmit={send}
      >
        <Choice label={terms.from} value={from} options={optionsOf(members)} onChange={setFrom} />
        <Choice
          label={terms.to}
          value={to}
          options={[...optionsOf(members), [TYPED_ADDRESS, terms.anAddress]]}
          onChange={setTo}
        />
      </Form>
    </section>
  )
}

/** Offers only what the backend has. */
function fieldsOf({ playground: { cluster } }: Texts, backend: SimulatedBackend): Fields<Choices> {
  const { forwarders, hasDirectRouting } = BACKENDS[backend]
  return {
    hosts: { label: cluster.hosts, range: RANGES.hosts },
    hasRouter: { label: cluster.underlay, options: either(cluster.oneLink, cluster.router), fillsRow: true },
    ...(forwarders.includes('kernel') && {
      kernel: { label: cluster.kernel, options: Object.entries(cluster.kernelHosts), fillsRow: true },
    }),
    ...(hasDirectRouting && {
      directRouting: { label: cluster.directRouting, options: either(cluster.off, cluster.on), fillsRow: true },
    }),
  }
}

function choicesOf({ hosts, encapsulation, kernel = [], routed = [], directRouting = false }: Setup): Choices {
  const share = kernel.length === 0 ? 'none' : kernel.length === hosts ? 'all' : 'first'
  return { hosts, encapsulation, kernel: share, hasRouter: routed.length > 0, directRouting }
}

/** Leaves out what the backend does not have. */
function setupOf({ hosts, encapsulation, kernel, hasRouter, directRouting }: Choices): Setup {
  const names = Array.from({ length: hosts }, (_, index) => `host${index + 1}`)
  const { forwarders, hasDirectRouting } = BACKENDS[encapsulation]
  return {
    hosts,
    encapsulation,
    ...(forwarders.includes('kernel') && kernel !== 'none' && { kernel: kernel === 'all' ? names : names.slice(0, 1) }),
    ...(hasRouter && { routed: names.slice(-1) }),
    ...(hasDirectRouting && directRouting && { directRouting }),
  }
}

/** The panel that starts another cluster: its size, backend, dataplane and underlay. */
function ClusterPanel({ session }: { session: Session }) {
  const texts = useTexts()
  const { cluster } = texts.playground
  const { setup, seed } = session.simulation.scenario
  const [backend, setBackend] = useState(setup.encapsulation)
  // A link or an exercise may have started another cluster.
  useLayoutEffect(() => setBackend(setup.encapsulation), [setup])
  const values = choicesOf({ ...setup, encapsulation: backend })
  return (
    <details class="play-panel foldout" aria-label={cluster.title}>
      <summary>{cluster.title}</summary>
      <p class="dim">{cluster.about}</p>
      <Form<Choices>
        fields={fieldsOf(texts, backend)}
        values={values}
        submit={cluster.create}
        onSubmit={(edits) => session.start({ setup: setupOf({ ...values, ...edits }), seed, actions: [FIRST_PING] })}
      >
        <Choice
          label={cluster.backend}
          value={backend}
          options={optionsOf(Object.keys(SIMULATED_DEVICES))}
          onChange={(name) => setBackend(name as SimulatedBackend)}
        />
      </Form>
    </details>
  )
}
