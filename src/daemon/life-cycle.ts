// One start of a node in the daemon's process: its parts, the start or takeover with its trial, and the stop.
import { setTimeout } from 'node:timers/promises'
import { pausable } from '../base/clock.ts'
import { EXIT, FlanneletteError, withRemedy } from '../base/errors.ts'
import { sh, step } from '../base/remedy.ts'
import { sharedMonitor } from '../host/route-monitor.ts'
import { sharedReadings } from '../host/shared-readings.ts'
import type { ServePage } from '../model/page-server.ts'
import { STATE_LOCK } from '../model/state/state-directory.ts'
import { isReady } from '../model/status/node-state.ts'
import { outlivesDaemon } from './backend/node.ts'
import { type Context, createAgent } from './create-agent.ts'
import { awaitHealth, awaitTrial } from './node/inherited-node.ts'
import type { NodeAgent } from './node/node-agent.ts'
import { Operations } from './observe/operations.ts'
import { watchStart } from './rollout/watch-start.ts'
import type { DeletedPath } from './runtime-folders.ts'
import type { MeteredStore } from './store/metered-store.ts'
import { reportReady } from './takeover/detach.ts'
import { Handover, type SuccessorProcess } from './takeover/handover.ts'
import type { Predecessor, Successor } from './takeover/predecessor.ts'

/**
 * Longest time that a stop may take, milliseconds: a supervisor kills the daemon after 10 s or more. Removal runs programs,
 * each of which may wait on a busy host. A start in the same process needs device and ports, so it waits as long.
 */
const STOP_LIMIT_MS = { keep: 1500, remove: 8000, restart: 8000 } as const

/** What stays the same when a process starts its node again, for a change or after its failure. */
export interface Setting extends Omit<Context, 'store' | 'watchHost'> {
  readonly own: Successor
  readonly servePage: ServePage
  /** Resolves with the name of the signal that stops the node. */
  readonly signal: Promise<string>
  /** Resolves when the daemon needs a new sandbox from systemd. */
  readonly folderDeleted: Promise<DeletedPath>
}

export interface Daemon extends Setting, Context {
  readonly agent: NodeAgent
  readonly operations: Operations
  readonly handover: Handover
}

/** The exit code of the process, or the reason for which it starts its node again. */
type Ending = number | 'config-changed'

/** Makes the parts that serve one start of the node. */
export function assemble(setting: Setting, store: MeteredStore): Daemon {
  const { options, clock, log, descriptors, own, supervisor } = setting
  const watchHost = sharedMonitor(['link', 'address', 'route', 'rule', 'netconf'], () => agent.routeScope)
  const context = { ...setting, store, watchHost }
  const agentClock = pausable(clock)
  const agent: NodeAgent = createAgent({ ...context, clock: agentClock })
  const handover = new Handover({ agent, clock: agentClock, descriptors, log, daemon: own })
  const operations = new Operations({
    ...context,
    run: options,
    service: own.service,
    // flanneld holds the port of the probes until its pod is deleted, which waits for this one to be ready.
    awaitsPorts: supervisor !== null && store.replacesFlannel,
    report: () => agent.report(),
    onTakeover: (stream) => void handover.accept(stream),
  })
  return { ...context, agent, operations, handover }
}

/** As {@link assemble}, after an earlier start of this process has ended. The new start takes nothing over. */
export function assembleAgain(setting: Setting, store: MeteredStore): Daemon {
  setting.descriptors.withdrawAllBut(STATE_LOCK)
  setting.liveness.clear()
  const options = { ...setting.options, takeOver: false, detach: false }
  return assemble({ ...setting, options, inherited: undefined }, store)
}

/** Starts the outputs before the node, so that probes and clients see the start. */
export async function startAlone({ options, operations, agent, log }: Daemon): Promise<void> {
  if (options.takeOver) log.info('takeover-skipped', 'found no running daemon to take over from: starting the node')
  await operations.listen()
  await operations.start()
  await sharedReadings.during(() => agent.start())
}

/** Starts the node beside the running daemon, which answers probes and clients until then. A failure removes nothing. */
export async function takeOver(daemon: Daemon, predecessor: Predecessor, beforeEnd: (rawConfig: string) => void) {
  const { agent, operations, instance, descriptors, signal, clock, log } = daemon
  const { node, version } = predecessor.offer
  log.info('taking-over', `taking the node over from ${predecessor.name}, version ${version}`)
  const becomeReady = async () => {
    await agent.start()
    await awaitHealth(node, () => agent.report(), clock)
    await operations.listen()
  }
  const lost = agent.lost.then((error) => Promise.reject(error))
  const unlessEnded = (work: Promise<void>) => Promise.race([work, lost, rejectAtSignal(signal)])
  try {
    await predecessor.relieve(unlessEnded(becomeReady()))
    const forwarding = descriptors.setStandby(false)
    log.info('takeover-trial', `forwarding in place of ${predecessor.name}, which stands by`)
    const trial = unlessEnded(forwarding.then(() => awaitTrial(() => agent.report(), clock)))
    await predecessor.replace(trial.then(() => beforeEnd(node.config)))
  } catch (error) {
    daemon.rollout.dispatch({ type: 'takeover-failed' }) // the running daemon continues
    await Promise.allSettled([operations.release(), stopAgent(daemon, 'keep')])
    throw error
  }
  await instance.takeOver()
  await operations.start()
  descriptors.closeUntaken()
  log.info('took-over', `took the node over from ${predecessor.name}`)
}

/** Runs the node until it is stopped, lost or taken over, or must start again. */
export async function serve(daemon: Daemon, starting: Promise<void>): Promise<Ending> {
  const { options, agent, operations, handover, instance, signal, log, rollout } = daemon
  const restartDue = rollout.awaitRestartDue()
  const running = awaitStart(daemon, starting).then(() => restartDue)
  let hasHandedOver = false
  try {
    const event = await Promise.race([running, agent.lost, signal, handover.done, daemon.folderDeleted])
    if (typeof event === 'object' && 'peerPid' in event) {
      hasHandedOver = true
      return await leave(daemon, event)
    }
    handover.cancel()
    rollout.dispatch({ type: 'stopped' })
    if (event instanceof FlanneletteError) return EXIT.failed
    if (typeof event === 'object') {
      log.warn(
        'runtime-folder-deleted',
        `another process deleted ${event.deletedPath}; ending, so that systemd creates it`,
      )
      await stopAgent(daemon, 'keep')
      return EXIT.failed
    }
    if (event === 'config-changed') {
      // systemd is not told of this stop: the unit stays active, and no unit that requires it ends.
      await stopAgent(daemon, 'keep', STOP_LIMIT_MS.restart)
      return event
    }
    operations.stopping()
    const { onExit } = options
    const { node } = agent.report()
    const kept = node === null || outlivesDaemon(node) ? 'device, routes and rules stay' : 'rules stay'
    log.info('stopping', `${event}: stopping, ${onExit === 'keep' ? kept : 'removing all'}`)
    const isIncomplete = !(await stopAgent(daemon, onExit)) && onExit === 'remove'
    if (isIncomplete)
      log.error(
        'removal-incomplete',
        withRemedy('cannot remove everything in time', step('Remove the rest.', sh`flannelette cleanup`)),
      )
    log.close(['stopped', 'stopped'])
    return isIncomplete ? EXIT.failed : EXIT.ok
  } finally {
    if (!hasHandedOver) {
      operations.stop()
      instance.unregister()
    }
  }
}

/** Reports the end of the start. Resolves when a change has passed its trial. @throws after it has stopped the node */
async function awaitStart(daemon: Daemon, starting: Promise<void>): Promise<void> {
  const { options, agent, operations, supervisor, rollout, inherited, clock } = daemon
  const started = starting.then(() => {
    if (agent.report().stage !== 'running') return // the start was stopped
    operations.ready()
    if (options.detach) reportReady()
    supervisor?.started(() => ({
      isReady: operations.isIdle || isReady(agent.report().conditions),
      isProven: !rollout.isOnTrial && !rollout.hasOldConfig,
    }))
  })
  try {
    await watchStart(started, { rollout, clock, report: () => agent.report(), mustForward: inherited === undefined })
  } catch (error) {
    // A start that fails has undone itself. One that is late still holds device and ports, which the rollback needs.
    if (agent.report().stage === 'stopping' || !rollout.isOnTrial) throw error
    await Promise.allSettled([stopAgent(daemon, 'keep')])
    await Promise.race([Promise.allSettled([started]), setTimeout(STOP_LIMIT_MS.keep, null, { ref: false })])
    throw error
  }
  supervisor?.beat()
}

/** Ends this daemon after a takeover. The last probes are answered first: they must not see a node that stops. */
async function leave(daemon: Daemon, { peerPid, peerName }: SuccessorProcess): Promise<number> {
  daemon.supervisor?.send({ type: 'handed-over' })
  await daemon.operations.release(peerPid)
  await stopAgent(daemon, 'keep')
  daemon.log.close(['handed-over', `handed the node over to ${peerName}`])
  return EXIT.ok
}

/** Resolves with whether the stop ended within its time limit. */
async function stopAgent(
  { agent, log }: Daemon,
  mode: 'keep' | 'remove',
  limitMs: number = STOP_LIMIT_MS[mode],
): Promise<boolean> {
  const outcome = await Promise.race([agent.stop(mode), setTimeout(limitMs, 'late', { ref: false })])
  if (outcome === 'late') log.warn('stop-cut-off', `stopping took longer than ${limitMs} ms and was aborted`)
  return outcome !== 'late'
}

/** @throws FlanneletteError `interrupted` at the signal */
export async function rejectAtSignal(signal: Promise<string>): Promise<never> {
  throw new FlanneletteError('interrupted', `${await signal} interrupted the takeover`)
}
