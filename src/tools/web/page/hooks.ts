// State that the views share with the browser: the URL hash, single keys, and answers that arrive later.
import { createContext } from 'preact'
import { useContext, useEffect, useLayoutEffect, useState } from 'preact/hooks'
import type { Remedy } from '../../../base/remedy.ts'
import type { ClusterSnapshot } from '../cluster.ts'
import { ServerProblem } from '../source.ts'

/** A link may hold anything. Further keys are ignored, and so is a longer value in the views. */
const MAX_HASH_KEYS = 32
const MAX_VALUE_CHARACTERS = 8192

/** Keys whose values never end in punctuation, unlike a filter or an address that is being typed. */
const WORD_KEY = /^(scenario|view|stop|step|lang|why)=/
/** What a sentence leaves at the end of a link that is copied from it. Browsers encode `"`, `>` and the Chinese marks. */
const SENTENCE_END = /([.,;:!?)\]']|%22|%3E|%E3%80%82|%EF%BC%8[9C]){1,4}$/

/** Searches only the tail, because a scenario may have millions of characters. */
function withoutSentenceEnd(text: string): string {
  const tailStart = Math.max(0, text.length - 40)
  return text.slice(0, tailStart) + text.slice(tailStart).replace(SENTENCE_END, '')
}

function hashParts(): string[] {
  const parts = location.hash.slice(1).split('&', MAX_HASH_KEYS)
  return parts.map((part) => (WORD_KEY.test(part) ? withoutSentenceEnd(part) : part))
}

export function hashParameters(): URLSearchParams {
  return new URLSearchParams(hashParts().join('&'))
}

/** `null` removes a key. */
export type HashValues = Readonly<Record<string, string | null>>

/** Sets keys of the URL hash and keeps the other ones. Adds no entry to the browser's history. */
export function setHash(values: HashValues): void {
  const parameters = hashParameters()
  for (const [key, value] of Object.entries(values)) {
    if (value === null) parameters.delete(key)
    else parameters.set(key, value)
  }
  // In a hash that is full, the new keys take the place of the first ones.
  const kept = new URLSearchParams([...parameters].slice(-MAX_HASH_KEYS))
  history.replaceState(history.state, '', `#${kept}`)
  dispatchEvent(new Event('hashset'))
}

/** Returns the URL hash, and renders again when it changes. Its values come from links: check them. */
export function useHash(): URLSearchParams {
  const [, setText] = useState(viewHash)
  useLayoutEffect(() => {
    const listening = new AbortController()
    for (const name of ['hashchange', 'hashset']) {
      addEventListener(name, () => setText(viewHash()), { signal: listening.signal })
    }
    return () => listening.abort()
  }, [])
  return new URLSearchParams(viewHash())
}

/** Each render reads it, so it leaves out a long scenario before anything is decoded. */
function viewHash(): string {
  return hashParts()
    .filter((part) => part.length <= MAX_VALUE_CHARACTERS)
    .join('&')
}

/** A lecturer's link has `why=off`. No view then names a cause that the learner could not observe. */
export function useIsWhyOff(): boolean {
  return useHash().get('why') === 'off'
}

/** True during an exercise, in which the map tells the cause of a loss only on request. */
export const IsExercise = createContext(false)

/** An odd VNI beside those of the other hosts would solve an exercise at a glance. */
export function useHidesVni(): boolean {
  const isWhyOff = useIsWhyOff()
  return useContext(IsExercise) || isWhyOff
}

/**
 * Binds actions to values of `KeyboardEvent.key`; a letter works in either case. Keys typed into a form field or a
 * dialog, or with Ctrl, Alt or Meta, are left alone.
 */
export function useKeys(actions: Readonly<Record<string, () => void>>): void {
  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      const action = actions[event.key] ?? actions[event.key.toLowerCase()]
      if (action === undefined || event.defaultPrevented || event.ctrlKey || event.altKey || event.metaKey) return
      if (
        (event.target as Element).closest(
          'input:not([type=range], [type=checkbox], [type=radio]), select, textarea, dialog',
        )
      )
        return
      event.preventDefault()
      action()
    }
    addEventListener('keydown', onKey)
    return () => removeEventListener('keydown', onKey)
  }, [actions])
}

interface Refresh<T> {
  /** See {@link refreshOf}. */
  readonly round: number
  /** Returns what the view shows of a response. While that is unchanged, the view keeps its object, and so its state. */
  readonly shown: (value: T) => unknown
}

/**
 * Calls `ask` whenever `question` or `revision` changes, with one call under way at most. A response stays while a later
 * revision loads, but is never returned for another question. A refresh does not count as loading.
 */
export function useResponse<T>(ask: () => Promise<T>, question: string, revision: unknown, refresh?: Refresh<T>) {
  const [last, setLast] = useState<{
    question: string
    revision: unknown
    round: number | undefined
    value?: T
    problem?: Remedy
  }>()
  const isLoading = last?.question !== question || last.revision !== revision
  const [call] = useState({ isPending: false })
  useEffect(() => {
    if (call.isPending || (!isLoading && last.round === refresh?.round)) return
    call.isPending = true
    const settle = (outcome: { value: T } | { problem: Remedy }) => {
      call.isPending = false
      const shown = (value: T) => JSON.stringify(refresh?.shown(value))
      const before = isLoading ? undefined : last.value
      const isSame = before !== undefined && 'value' in outcome && shown(before) === shown(outcome.value)
      setLast({ question, revision, round: refresh?.round, ...(isSame ? { value: before } : outcome) })
    }
    ask().then(
      (value) => settle({ value }),
      (error: Error) => settle({ problem: error instanceof ServerProblem ? error.problem : error.message }),
    )
  })
  const result = last?.question === question ? last : undefined
  return { value: result?.value, problem: result?.problem, isLoading }
}

/**
 * Returns a revision for {@link useResponse}. A simulation is asked at every snapshot. A real cluster runs programs to
 * answer, so it is asked only when `round`, a lease, a fault or the state of a host changes.
 */
export function revisionOf(cluster: ClusterSnapshot, round: number): unknown {
  if (cluster.kind === 'simulation') return cluster
  const leases = cluster.leases.map(({ subnet, publicIp, mac }) => [subnet, publicIp, mac])
  return JSON.stringify([round, leases, cluster.faults, cluster.hosts.map(({ state, settings }) => [state, settings])])
}

/** Milliseconds after which an answer is read again. A node may have large tables, and has other work to do. */
const REFRESH_MS = { lab: 3000, node: 15_000, simulation: Number.POSITIVE_INFINITY } as const

/** Returns a number that grows with time, because no snapshot shows a firewall rule or a route that someone adds by hand. */
export function refreshOf({ kind, timeMs }: ClusterSnapshot): number {
  return Math.floor(timeMs / REFRESH_MS[kind])
}
