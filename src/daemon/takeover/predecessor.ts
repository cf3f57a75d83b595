// The successor's side of a takeover (channel.ts): the running daemon as `flannelette run --take-over` sees it.
//
// The successor inherits the lease and the config. During its trial it removes nothing, and writes to the store only if the
// lease is due for renewal.
import { closeSync } from 'node:fs'
import { resolve } from 'node:path'
import { getSystemErrorName } from 'node:util'
import { errno } from '../../../dataplane/linux.ts'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { placeholder, step as remedyStep, sh, steps } from '../../base/remedy.ts'
import type { NamedDescriptors } from '../../base/shared-descriptors.ts'
import type { RunOptions } from '../../config/options.ts'
import { listInstances } from '../../model/instances/registry.ts'
import { apiSocketPath } from '../../model/state/file-names.ts'
import { RestartNeededError, refuseChanges, takeoverError } from '../node/inherited-node.ts'
import {
  Channel,
  type Message,
  type Offer,
  PROTOCOL,
  type Received,
  TAKEOVER_LIMIT_MS,
  UPGRADE_REQUEST,
  UPGRADE_RESPONSE,
} from './channel.ts'

type Files = Pick<RunOptions, 'stateDirectory' | 'apiSocket'>
export type Successor = Pick<Offer, 'version' | 'flags' | 'service'>

export class Predecessor {
  readonly offer: Offer
  readonly descriptors: NamedDescriptors
  readonly #channel: Channel

  private constructor(channel: Channel, offer: Offer) {
    this.#channel = channel
    this.offer = offer
    this.descriptors = new Map(offer.descriptors.map(([name, count]) => [name, channel.fds.splice(0, count)]))
  }

  /**
   * Asks the daemon of a state directory for its node. Resolves with `null` if no daemon listens.
   * @throws FlanneletteError `takeover-failed`, `not-permitted`
   */
  static async connect(files: Files, own: Successor, limitMs = TAKEOVER_LIMIT_MS): Promise<Predecessor | null> {
    const channel = await openChannel(files)
    if (channel === null) return null
    try {
      const offer = await channel.receive(limitMs, UPGRADE_RESPONSE)
      if (offer.type !== 'offer') throw errorOf(offer)
      refuseUnsuitable(offer, own)
      return new Predecessor(channel, offer)
    } catch (error) {
      abort(channel, error)
      throw error
    }
  }

  /**
   * Makes the daemon of a state directory end without removing anything, by the messages of a takeover that succeeds. Resolves
   * when it has ended; with false if no daemon listens. `beforeEnd` is called when the daemon has agreed to end.
   * @throws as {@link connect}
   */
  static async stop(files: Files, own: Successor, beforeEnd: () => void = () => {}): Promise<boolean> {
    const channel = await openChannel(files)
    if (channel === null) return false
    try {
      const first = await channel.receive(TAKEOVER_LIMIT_MS, UPGRADE_RESPONSE)
      for (const fd of channel.fds.splice(0)) closeSync(fd)
      if (first.type === 'offer') {
        refuseOtherUnit(first, own)
        await step(channel, Promise.resolve({ type: 'started' }), 'forward')
      } else if (first.type !== 'abort' || first.canStop !== true) throw errorOf(first)
      beforeEnd()
      await step(channel, Promise.resolve({ type: 'ready' }), 'done')
      await channel.awaitExit()
      return true
    } finally {
      channel.close()
    }
  }

  /** The running daemon, for the log. */
  get name(): string {
    return this.#channel.peerName
  }

  /** Tells the running daemon why this process ends without a takeover. */
  decline(error: unknown): void {
    abort(this.#channel, error)
  }

  /** Reports the outcome of `start`. Resolves when this process is to read the packets. @throws as {@link replace} */
  relieve(start: Promise<void>): Promise<void> {
    const report = start.then((): Message => ({ type: 'started' }))
    return step(this.#channel, report, 'forward')
  }

  /**
   * Reports the outcome of `trial`. Resolves when this process is the node's daemon.
   * @throws what `trial` throws; FlanneletteError `takeover-failed`
   */
  replace(trial: Promise<void>): Promise<void> {
    const report = trial.then((): Message => ({ type: 'ready' }))
    return step(this.#channel, report, 'done')
  }

  awaitExit(): Promise<void> {
    return this.#channel.awaitExit()
  }
}

/** Resolves with `null` if no daemon listens. @throws FlanneletteError `takeover-failed`, `not-permitted` */
async function openChannel(files: Files): Promise<Channel | null> {
  const running = (await listInstances()).find((daemon) => daemon.stateDirectory === resolve(files.stateDirectory))
  const path = apiSocketPath(running ?? files)
  const { UnixStream } = await import('../unix/unix-stream.native.ts')
  const stream = UnixStream.connect(path)
  if (stream === -errno.ENOENT || stream === -errno.ECONNREFUSED) return null
  if (stream === -errno.EACCES) {
    throw new FlanneletteError('not-permitted', `permission denied for the socket ${path}`, {
      remedy: 'Run the command as root.',
    })
  }
  if (typeof stream === 'number') throw takeoverError(`cannot connect to ${path} (${getSystemErrorName(stream)})`)
  return new Channel(stream, UPGRADE_REQUEST)
}

/** Sends `report` when it resolves, and waits for `agreement`. A predecessor that has died counts as one that agrees. */
async function step(channel: Channel, report: Promise<Message>, agreement: 'forward' | 'done'): Promise<void> {
  // Longer than the predecessor waits, so that it decides unless it hangs.
  const agreed = channel.receive(1.5 * TAKEOVER_LIMIT_MS).then((response) => {
    if (response.type === agreement || response.type === 'closed') return
    channel.close() // a late `done` must fail
    throw errorOf(response)
  })
  try {
    await Promise.all([report.then((message) => channel.send(message)), agreed])
  } catch (error) {
    abort(channel, error)
    throw error
  }
}

function abort(channel: Channel, error: unknown): void {
  channel.send({ type: 'abort', why: inOneLine(error) })
}

function refuseUnsuitable(offer: Offer, own: Successor): void {
  const { protocol = 1, version, flags } = offer
  refuseOtherUnit(offer, own)
  if (protocol !== PROTOCOL) {
    throw new RestartNeededError(
      `the running version ${version} uses takeover protocol ${protocol}, but this version uses ${PROTOCOL}`,
    )
  }
  refuseChanges(flags, own.flags)
}

/** systemd would stop the unit when the running daemon ends, or supervise a process without the unit's limits. */
function refuseOtherUnit({ service }: Offer, own: Successor): void {
  if (service.NOTIFY_SOCKET === undefined || service.INVOCATION_ID === own.service.INVOCATION_ID) return
  throw takeoverError(
    'the running daemon belongs to a systemd unit',
    remedyStep('Reload that unit instead.', sh`systemctl reload ${placeholder('UNIT')}`),
  )
}

function errorOf(response: Received): FlanneletteError {
  if (response.type === 'abort') {
    if (response.canStop === true) return new RestartNeededError(`the running daemon refuses: ${response.why}`)
    return takeoverError(
      `the running daemon refuses: ${response.why}`,
      steps(remedyStep('Check the running daemon.', sh`flannelette status`), 'Or restart the daemon instead.'),
    )
  }
  if (response.type === 'timeout') return takeoverError('the running daemon does not answer')
  if (response.type === 'closed') return takeoverError('the running daemon closed the connection', 'Try again.')
  return takeoverError('the version of the running daemon does not support takeovers')
}
