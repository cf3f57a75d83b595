// Every pair of phase and event of a supervisor, and every state that it can reach when it may be killed after each effect.
import { describe, expect, test } from 'vitest'
import {
  firstSupervisorState,
  nextSupervisor,
  type OtherClaims,
  type SupervisorEffect,
  type SupervisorEvent,
  type SupervisorPhase,
  type SupervisorState,
} from '../../../../src/daemon/supervisor/supervisor-state.ts'

const LATE_MS = 60_000
const exitWith = (code: number | null) => ({ code, how: 'ended', pid: 7 })

function claims(others: Partial<OtherClaims>): SupervisorEvent {
  return {
    type: 'claims-read',
    claims: { isSuperseded: false, isReplaced: false, hasOthers: true, latestOther: undefined, ...others },
  }
}

const EVENTS = {
  'claims-read': claims({ hasOthers: false }),
  'older runs': claims({}),
  'newer has failed': claims({ hasOthers: false, latestOther: 'new' }),
  'newer on trial': claims({ isSuperseded: true, latestOther: 'new' }),
  'newer works': claims({ isSuperseded: true, isReplaced: true, latestOther: 'new' }),
  'restart-needed': { type: 'restart-needed' },
  replacing: { type: 'replacing' },
  started: { type: 'started' },
  'handed-over': { type: 'handed-over' },
  heartbeat: { type: 'heartbeat', isReady: true, isProven: false },
  proven: { type: 'heartbeat', isReady: true, isProven: true },
  exited: { type: 'exited', exit: exitWith(1) },
  killed: { type: 'exited', exit: exitWith(null) },
  'usage error': { type: 'exited', exit: exitWith(2) },
  signal: { type: 'signal' },
} satisfies Record<SupervisorEvent['type'], SupervisorEvent> & Record<string, SupervisorEvent>

type EventName = keyof typeof EVENTS
/** The next phase and the effects, by the event. An event that is not named changes nothing. */
type Outcomes = Partial<Record<EventName, string>>

function inWords(effect: SupervisorEffect): string {
  if (effect.type === 'log') return effect.event
  if (effect.type === 'set-ready') return effect.isReady ? 'ready' : 'unready'
  return effect.type
}

const noNewer = (outcome: string): Outcomes => ({
  'claims-read': outcome,
  'older runs': outcome,
  'newer has failed': outcome,
})
const newer = (outcome: string): Outcomes => ({ 'newer on trial': outcome, 'newer works': outcome })
const exits = (outcome: string): Outcomes => ({ exited: outcome, killed: outcome, 'usage error': outcome })

const STARTS = 'watching start-daemon read-claims'
const ENDS = 'ended unready withdraw-claim'
const STOPS = 'stopping stop-daemon'
const HANDS_BACK = 'handing-back release-claim read-claims'
const GIVES_BACK = exits('daemon-failed unready explain-change release-claim read-claims')
const TAKES_TURN: Outcomes = {
  ...noNewer(STARTS),
  'newer on trial': 'standing-by ready read-claims supervisor-standby',
  'newer works': 'idle unready read-claims supervisor-standby supervisor-idle',
  signal: ENDS,
}
const RESUMES: Outcomes = { ...noNewer(`${STARTS} supervisor-resumed`), signal: ENDS }
const MESSAGES: Outcomes = {
  'restart-needed': 'watching',
  replacing: 'watching claim-on-trial',
  started: 'watching claim-on-trial',
  'handed-over': 'watching',
  heartbeat: 'watching unready',
  proven: 'watching prove-claim ready',
}
const STARTING: Outcomes = {
  ...MESSAGES,
  ...noNewer('watching read-claims'),
  ...newer('watching stop-daemon'),
  signal: STOPS,
}

const TABLE: Record<SupervisorPhase['name'], [fields: object, Outcomes][]> = {
  waiting: [[{ succession: 'take-over' }, TAKES_TURN]],
  watching: [
    [{ progress: 'spawned' }, { ...STARTING, ...exits('daemon-failed unready read-claims'), 'usage error': ENDS }],
    [{ progress: 'restart-needed' }, { ...STARTING, ...exits('waiting unready read-claims'), 'usage error': ENDS }],
    [{ progress: 'replacing' }, { ...STARTING, ...GIVES_BACK }],
    [{ progress: 'started' }, { ...MESSAGES, ...GIVES_BACK, signal: HANDS_BACK }],
    [{ progress: 'handed-over' }, { ...exits('awaiting-claim read-claims'), signal: HANDS_BACK }],
  ],
  'daemon-failed': [
    [
      { progress: 'started', exit: exitWith(1) },
      { ...TAKES_TURN, ...noNewer(`${STARTS} daemon-died`) },
    ],
    [
      { progress: 'spawned', exit: exitWith(1) },
      { ...TAKES_TURN, ...noNewer('waiting daemon-start-failed read-claims') },
    ],
  ],
  yielding: [[{}, { ...TAKES_TURN, ...newer('yielding read-claims'), 'older runs': 'yielding read-claims' }]],
  'awaiting-claim': [
    [
      { deadlineMs: 1 },
      { ...TAKES_TURN, ...noNewer('awaiting-claim read-claims'), 'newer has failed': 'waiting read-claims' },
    ],
    [{ deadlineMs: 0 }, TAKES_TURN],
  ],
  'standing-by': [
    [
      {},
      {
        ...RESUMES,
        'newer on trial': 'standing-by ready read-claims',
        'newer works': 'idle unready read-claims supervisor-idle',
      },
    ],
  ],
  idle: [[{}, { ...RESUMES, ...newer('idle read-claims') }]],
  'handing-back': [
    [
      { deadlineMs: 1 },
      {
        ...exits(ENDS),
        ...noNewer(STOPS),
        ...newer('handing-back read-claims'),
        'older runs': 'handing-back read-claims',
      },
    ],
    [{ deadlineMs: 0 }, { ...exits(ENDS), ...noNewer(STOPS), ...newer(STOPS) }],
  ],
  stopping: [[{ hasStarted: false }, { ...exits(ENDS), started: 'stopping' }]],
  ended: [[{ exitCode: 0 }, {}]],
}

describe.each(Object.entries(TABLE))('in the phase %s', (name, variants) => {
  test.each(Object.keys(EVENTS) as EventName[])('%s has its effects', (event) => {
    for (const [fields, outcomes] of variants) {
      const phase = { name, ...fields } as SupervisorPhase
      const state = { ...firstSupervisorState(name === 'yielding' ? 'failed' : 'none'), phase }
      const [next, effects] = nextSupervisor(state, EVENTS[event], 0)
      expect([next.phase.name, ...effects.map(inWords)].join(' ')).toBe(outcomes[event] ?? name)
      if (outcomes[event] === undefined) expect(next).toBe(state)
    }
  })
})

/** Returns the effects of the last event. */
function effectsAfter(...events: EventName[]): readonly SupervisorEffect[] {
  let step: ReturnType<typeof nextSupervisor> = [firstSupervisorState('none'), []]
  for (const event of events) step = nextSupervisor(step[0], EVENTS[event], 0)
  return step[1]
}

test('the delay doubles with each failed start, and only the sixth killed start has one', () => {
  const failedStart: EventName[] = ['claims-read', 'exited', 'claims-read']
  expect(effectsAfter(...failedStart, ...failedStart)).toContainEqual({ type: 'read-claims', afterMs: 200 })
  const afterKills = (count: number) =>
    effectsAfter('claims-read', ...Array(count).fill(['killed', 'claims-read']).flat())
  expect(afterKills(5).map(inWords)).toContain('start-daemon')
  expect(afterKills(6).map(inWords)).toEqual(['daemon-start-failed', 'read-claims'])
})

test('a pod that takes the node back stays ready while its daemon starts', () => {
  const handedOver: EventName[] = ['claims-read', 'started', 'proven', 'handed-over', 'exited', 'newer on trial']
  expect(effectsAfter(...handedOver, 'newer has failed', 'heartbeat')).toEqual([])
})

/** A supervisor, and what its effects have done. Only `claim` outlives a crash. */
interface Pod {
  readonly state: SupervisorState
  readonly claim: 'none' | 'unproven' | 'proven'
  readonly hasDaemon: boolean
  readonly isReady: boolean
  readonly isReadingDue: boolean
}

function startPod(claim: Pod['claim']): Pod {
  const state = firstSupervisorState(claim === 'unproven' ? 'failed' : claim)
  return { state, claim, hasDaemon: false, isReady: false, isReadingDue: true }
}

function applyEffect(pod: Pod, effect: SupervisorEffect): Pod {
  if (effect.type === 'start-daemon') return { ...pod, hasDaemon: true }
  if (effect.type === 'read-claims') return { ...pod, isReadingDue: true }
  if (effect.type === 'set-ready') return { ...pod, isReady: effect.isReady }
  if (effect.type === 'claim-on-trial') return { ...pod, claim: 'unproven' }
  if (effect.type === 'prove-claim') return { ...pod, claim: 'proven' }
  return effect.type === 'withdraw-claim' && pod.claim === 'unproven' ? { ...pod, claim: 'none' } : pod
}

function faultOf(pod: Pod, effect: SupervisorEffect, event: SupervisorEvent): string | null {
  const { settings, keepsReadyFile } = pod.state
  if (inWords(effect) === 'ready' && pod.claim !== 'proven' && !keepsReadyFile) return 'is ready without a proven claim'
  if (effect.type === 'claim-on-trial' && pod.claim === 'proven') return 'gives up a proven claim'
  if (effect.type !== 'start-daemon') return null
  if (pod.hasDaemon) return 'runs two daemons'
  if (event.type !== 'claims-read' || event.claims.isSuperseded) return 'takes the node from a newer supervisor'
  return settings === 'failed' && (event.claims.hasOthers || effect.succession === 'restart')
    ? 'causes a second gap'
    : null
}

function faultAtRest({ state, hasDaemon, isReady, isReadingDue }: Pod): string | null {
  if (state.phase.name === 'ended') return hasDaemon || isReady ? 'leaves a daemon or its ready file' : null
  if (hasDaemon) return null
  if (isReady && !state.keepsReadyFile) return 'is ready without a daemon'
  return isReadingDue ? null : 'waits for ever'
}

/** Yields the pods that follow an event: a restarted one for a crash after each effect, and the one that survives. */
function* successors(before: Pod, event: SupervisorEvent, nowMs: number): Generator<[Pod, string | null]> {
  const isPossible = event.type === 'signal' || (event.type === 'claims-read' ? before.isReadingDue : before.hasDaemon)
  if (!isPossible) return
  const [state, effects] = nextSupervisor(before.state, event, nowMs)
  let pod: Pod = {
    ...before,
    state: { ...state, failedStarts: 0, killedStarts: 0 },
    hasDaemon: before.hasDaemon && event.type !== 'exited',
    isReadingDue: before.isReadingDue && event.type !== 'claims-read',
  }
  for (const effect of effects) {
    const fault = faultOf(pod, effect, event)
    pod = applyEffect(pod, effect)
    yield [startPod(pod.claim), fault]
  }
  yield [pod, faultAtRest(pod)]
}

test('no order of events and crashes leads to a fault', () => {
  const reached = new Map([['first', startPod('none')]])
  const faults = new Set<string>()
  for (const pod of reached.values()) {
    for (const [name, event] of Object.entries(EVENTS)) {
      for (const [next, fault] of [...successors(pod, event, 0), ...successors(pod, event, LATE_MS)]) {
        reached.set(JSON.stringify(next), next)
        if (fault !== null) faults.add(`${pod.state.phase.name}, ${name}: ${fault}`)
      }
    }
  }
  expect([...faults]).toEqual([])
  expect(new Set([...reached.values()].map(({ state }) => state.phase.name))).toEqual(new Set(Object.keys(TABLE)))
})
