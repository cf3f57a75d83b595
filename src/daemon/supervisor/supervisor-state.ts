// The decisions of a supervisor, as a state machine without I/O. supervisor.ts carries out its effects.
//
//   the daemon                          the supervisor
//   dies or hangs after its start       starts the next one at once
//   fails to start                      starts the next one after a back-off; ends if the settings were never usable
//   needs a restart of the node         lets the next one stop the running daemon, once
//   hands the node over                 idles while a supervisor with a higher claim runs (supervisor-claims.ts)
//   ends before it has passed its trial leaves the node to the older supervisor, and idles while that runs
//
// A rollout halts only while the old pod is ready and the new one is not: Kubernetes deletes an old pod that is not ready, and
// then goes on to the next node. So the old supervisor keeps its ready file until the new one has proven its claim.
import { backoffMs } from '../../base/backoff.ts'
import { EXIT } from '../../base/errors.ts'
import type { DaemonEvent, DaemonMessage, DaemonStanding, Succession } from './link.ts'
import type { DaemonExit } from './supervised-daemon.ts'

/** Delays after starts that fail in a row. */
const START_BACKOFF = { firstMs: 100, maxMs: 15_000 } as const
/** Daemons in a row that may be killed before they have started without a back-off: a start may wait long for its store. */
const MAX_KILLED_STARTS = 5
/** Interval at which the claims of other supervisors are checked, milliseconds. */
const CLAIMS_POLL_MS = 200
/** Time for the supervisor of a successor to make its claim, milliseconds. */
const CLAIM_LIMIT_MS = 3000
/** Longest wait of a stop for an idle supervisor to take the node, milliseconds. A pod has 10 s to stop. */
const HAND_BACK_LIMIT_MS = 7000
/** Exit codes of a start that only the operator can correct. */
const FINAL_CODES: readonly (number | null)[] = [EXIT.usage, EXIT.notPermitted]

type Progress = 'spawned' | DaemonEvent

/** `knownClaim` is the latest claim of another supervisor at the daemon's start. Times are those of the boot clock. */
export type SupervisorPhase = Readonly<
  /** The next reading of the claims decides whether a daemon starts. */
  | { name: 'waiting'; succession: Succession }
  | { name: 'watching'; progress: Progress; knownClaim: string | undefined }
  | { name: 'daemon-failed'; progress: Progress; exit: DaemonExit }
  /** The own settings have failed, and an older supervisor has the node. */
  | { name: 'yielding' }
  /** The daemon has handed the node over, and the successor's supervisor has yet to make its claim. */
  | { name: 'awaiting-claim'; knownClaim: string | undefined; deadlineMs: number }
  /** A newer supervisor is on trial. */
  | { name: 'standing-by' }
  /** The settings of a newer supervisor have worked. */
  | { name: 'idle' }
  /** After a signal the daemon forwards until an idle supervisor has taken the node. */
  | { name: 'handing-back'; deadlineMs: number }
  | { name: 'stopping'; hasStarted: boolean }
  | { name: 'ended'; exitCode: number }
>

export interface SupervisorState {
  readonly phase: SupervisorPhase
  /** Whether the settings of this supervisor have worked. Those that have `failed` must not cost a second gap. */
  readonly settings: 'none' | 'proven' | 'failed'
  readonly hasHadNode: boolean
  /** True from a handover until a successor has proven itself, or the next own daemon has started. */
  readonly keepsReadyFile: boolean
  /** Daemons in a row that a signal has ended during their start. */
  readonly killedStarts: number
  /** Failed starts in a row after which the supervisor has backed off. */
  readonly failedStarts: number
}

/** The results of the methods of `SupervisorClaims` with these names. */
export interface OtherClaims {
  readonly isSuperseded: boolean
  readonly isReplaced: boolean
  readonly hasOthers: boolean
  readonly latestOther: string | undefined
}

export type SupervisorEvent =
  | DaemonMessage
  | Readonly<{ type: 'claims-read'; claims: OtherClaims } | { type: 'exited'; exit: DaemonExit } | { type: 'signal' }>

export type SupervisorEffect = Readonly<
  | { type: 'start-daemon'; succession: Succession }
  | { type: 'stop-daemon' }
  /** Replaces a reading that is not due yet. */
  | { type: 'read-claims'; afterMs: number }
  | { type: 'set-ready'; isReady: boolean }
  | { type: 'claim-on-trial' | 'prove-claim' | 'release-claim' | 'withdraw-claim' }
  | { type: 'explain-change'; why: string }
  | { type: 'log'; level: 'info' | 'warn' | 'error'; event: string; message: string }
>

type Step = readonly [SupervisorState, readonly SupervisorEffect[]]
type PhaseOf<Name extends SupervisorPhase['name']> = Extract<SupervisorPhase, { name: Name }>

const WAITING: SupervisorPhase = { name: 'waiting', succession: 'take-over' }
const READ_NOW: SupervisorEffect = { type: 'read-claims', afterMs: 0 }
const POLL: SupervisorEffect = { type: 'read-claims', afterMs: CLAIMS_POLL_MS }
const NOT_READY: SupervisorEffect = { type: 'set-ready', isReady: false }

/** Returns the state that awaits the first reading of the claims. `settings`: what an earlier run of this pod has left. */
export function firstSupervisorState(settings: SupervisorState['settings']): SupervisorState {
  return { phase: WAITING, settings, hasHadNode: false, keepsReadyFile: false, killedStarts: 0, failedStarts: 0 }
}

/** Returns the next state, and the effects in their order. The process may die after any of them. */
export function nextSupervisor(state: SupervisorState, event: SupervisorEvent, nowMs: number): Step {
  const { phase } = state
  if (phase.name === 'ended') return [state, []]
  if (phase.name === 'watching') return watch(state, phase, event, nowMs)
  if (phase.name === 'handing-back') return handBack(state, phase, event, nowMs)
  if (phase.name === 'stopping') return awaitStop(state, phase, event)
  // No daemon runs in the other phases.
  if (event.type === 'signal') return end(state, EXIT.ok)
  if (event.type !== 'claims-read') return [state, []]
  if (phase.name === 'daemon-failed') return retry(state, phase, event.claims)
  if (phase.name === 'awaiting-claim') return awaitClaim(state, phase, event.claims, nowMs)
  return takeTurn(state, event.claims)
}

/** Returns whether the daemon is, or was, the node's daemon. */
export function isPastStart(progress: Progress): boolean {
  return progress === 'started' || progress === 'handed-over'
}

/** Starts a daemon, unless the node belongs to another supervisor. */
function takeTurn(state: SupervisorState, claims: OtherClaims): Step {
  const { phase } = state
  if (mustYield(state, claims)) {
    if (phase.name === 'yielding') return [state, [POLL]]
    const remedy = 'Undo the change, or delete this pod to try again.'
    const message = `the new settings have failed: the older supervisor runs the node. ${remedy}`
    return [{ ...state, phase: { name: 'yielding' } }, [log('error', 'supervisor-failed', message), POLL]]
  }
  if (claims.isSuperseded) return standBy(state, claims)
  const succession = phase.name === 'waiting' ? phase.succession : 'take-over'
  const effects: SupervisorEffect[] = [{ type: 'start-daemon', succession }, POLL]
  if (phase.name === 'standing-by' || phase.name === 'idle') {
    // Besides a failure, an undo at the moment of a takeover deletes the new pod and keeps this one.
    effects.push(log('warn', 'supervisor-resumed', 'the newer supervisor has failed or exited: starting a daemon'))
  }
  return [{ ...state, phase: { name: 'watching', progress: 'spawned', knownClaim: claims.latestOther } }, effects]
}

function mustYield({ settings }: SupervisorState, { hasOthers }: OtherClaims): boolean {
  return settings === 'failed' && hasOthers
}

function standBy(state: SupervisorState, { isReplaced }: OtherClaims): Step {
  if (state.phase.name === 'idle') return [state, [POLL]]
  const effects: SupervisorEffect[] = [{ type: 'set-ready', isReady: !isReplaced }, POLL]
  if (state.phase.name !== 'standing-by') {
    const message = 'a newer supervisor has the node: standing by in case its settings fail'
    effects.push(log('info', 'supervisor-standby', message))
  }
  if (isReplaced) {
    effects.push(log('info', 'supervisor-idle', 'its settings work: idling until this supervisor is stopped'))
  }
  return [{ ...state, phase: { name: isReplaced ? 'idle' : 'standing-by' }, keepsReadyFile: !isReplaced }, effects]
}

function watch(state: SupervisorState, phase: PhaseOf<'watching'>, event: SupervisorEvent, nowMs: number): Step {
  const hasStarted = isPastStart(phase.progress)
  switch (event.type) {
    case 'claims-read':
      if (hasStarted) return [state, []]
      return [state, [event.claims.isSuperseded ? { type: 'stop-daemon' } : POLL]]
    case 'heartbeat':
      return phase.progress === 'handed-over' ? [state, []] : onHeartbeat(state, event)
    case 'exited':
      return onExit(state, phase, event.exit, nowMs)
    case 'signal': {
      if (!hasStarted) return stopDaemon(state, false)
      const deadlineMs = nowMs + HAND_BACK_LIMIT_MS
      return [{ ...state, phase: { name: 'handing-back', deadlineMs } }, [{ type: 'release-claim' }, READ_NOW]]
    }
    default:
      return phase.progress === 'handed-over' ? [state, []] : onProgress(state, { ...phase, progress: event.type })
  }
}

function onProgress(state: SupervisorState, phase: PhaseOf<'watching'>): Step {
  const effects: SupervisorEffect[] = isOnTrial(state, phase.progress) ? [{ type: 'claim-on-trial' }] : []
  if (phase.progress !== 'started') return [{ ...state, phase }, effects]
  return [{ ...state, phase, hasHadNode: true, keepsReadyFile: false, killedStarts: 0, failedStarts: 0 }, effects]
}

/** Returns whether the daemon has taken the node with settings that have not worked yet. */
function isOnTrial({ settings }: SupervisorState, progress: Progress): boolean {
  return settings !== 'proven' && (progress === 'replacing' || progress === 'started')
}

function onHeartbeat(state: SupervisorState, { isReady, isProven }: DaemonStanding): Step {
  const settings = isProven && isReady ? 'proven' : state.settings
  const effects: SupervisorEffect[] = settings === state.settings ? [] : [{ type: 'prove-claim' }]
  if (!state.keepsReadyFile) effects.push({ type: 'set-ready', isReady: isReady && settings === 'proven' })
  return [{ ...state, settings }, effects]
}

function onExit(state: SupervisorState, phase: PhaseOf<'watching'>, exit: DaemonExit, nowMs: number): Step {
  const { progress, knownClaim } = phase
  if (progress === 'handed-over') {
    const deadlineMs = nowMs + CLAIM_LIMIT_MS
    return [{ ...state, phase: { name: 'awaiting-claim', knownClaim, deadlineMs }, keepsReadyFile: true }, [READ_NOW]]
  }
  const failed: SupervisorState = { ...state, phase: { name: 'daemon-failed', progress, exit }, keepsReadyFile: false }
  if (isOnTrial(state, progress)) {
    // The older supervisor starts its daemon as soon as the claim has no lock. That daemon reports the reason.
    const explain: SupervisorEffect = { type: 'explain-change', why: `the new daemon ${exit.how}` }
    return [{ ...failed, settings: 'failed' }, [NOT_READY, explain, { type: 'release-claim' }, READ_NOW]]
  }
  if (state.settings === 'failed') return [failed, [NOT_READY, READ_NOW]]
  // The container ends, so that the orchestrator shows the failure.
  if (FINAL_CODES.includes(exit.code) && !state.hasHadNode) return end(state, exit.code!)
  if (progress !== 'restart-needed') return [failed, [NOT_READY, READ_NOW]]
  return [{ ...failed, phase: { name: 'waiting', succession: 'restart' } }, [NOT_READY, READ_NOW]]
}

function retry(state: SupervisorState, { progress, exit }: PhaseOf<'daemon-failed'>, claims: OtherClaims): Step {
  if (mustYield(state, claims) || claims.isSuperseded) return takeTurn(state, claims)
  const wasKilled = progress !== 'started' && exit.code === null
  if (progress === 'started' || (wasKilled && state.killedStarts < MAX_KILLED_STARTS)) {
    const [next, effects] = takeTurn({ ...state, killedStarts: state.killedStarts + (wasKilled ? 1 : 0) }, claims)
    // The line follows the start of the next daemon, which must not wait for the logger to load.
    return [next, [...effects, log('error', 'daemon-died', `the daemon (pid ${exit.pid}) ${exit.how}; restarted it`)]]
  }
  // A daemon that has ended its predecessor has left the node without one.
  const isUrgent = progress === 'replacing'
  const failedStarts = state.failedStarts + (isUrgent ? 0 : 1)
  const afterMs = isUrgent ? 0 : backoffMs(START_BACKOFF, failedStarts)
  const message = `the daemon ${exit.how} during its start; the next start is in ${afterMs} ms`
  return [
    { ...state, phase: WAITING, failedStarts },
    [log('warn', 'daemon-start-failed', message), { type: 'read-claims', afterMs }],
  ]
}

function awaitClaim(
  state: SupervisorState,
  phase: PhaseOf<'awaiting-claim'>,
  claims: OtherClaims,
  nowMs: number,
): Step {
  if (claims.isSuperseded || nowMs >= phase.deadlineMs) return takeTurn(state, claims)
  // A claim that has just appeared has its lock by the next reading, unless its supervisor has failed already.
  const hasAppeared = claims.latestOther !== phase.knownClaim
  return [hasAppeared ? { ...state, phase: WAITING } : state, [POLL]]
}

function handBack(state: SupervisorState, phase: PhaseOf<'handing-back'>, event: SupervisorEvent, nowMs: number): Step {
  if (event.type === 'exited') return end(state, event.exit.code ?? EXIT.failed)
  if (event.type !== 'claims-read') return [state, []]
  return event.claims.hasOthers && nowMs < phase.deadlineMs ? [state, [POLL]] : stopDaemon(state, true)
}

function stopDaemon(state: SupervisorState, hasStarted: boolean): Step {
  return [{ ...state, phase: { name: 'stopping', hasStarted } }, [{ type: 'stop-daemon' }]]
}

function awaitStop(state: SupervisorState, phase: PhaseOf<'stopping'>, event: SupervisorEvent): Step {
  if (event.type === 'exited') return end(state, phase.hasStarted ? (event.exit.code ?? EXIT.failed) : EXIT.ok)
  return [event.type === 'started' ? { ...state, phase: { ...phase, hasStarted: true } } : state, []]
}

function end(state: SupervisorState, exitCode: number): Step {
  return [{ ...state, phase: { name: 'ended', exitCode } }, [NOT_READY, { type: 'withdraw-claim' }]]
}

function log(level: 'info' | 'warn' | 'error', event: string, message: string): SupervisorEffect {
  return { type: 'log', level, event, message }
}
