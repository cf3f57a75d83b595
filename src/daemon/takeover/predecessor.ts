// The successor's side of a takeover (channel.ts): the running daemon as `flannelette run --take-over` sees it.
import { resolve } from 'node:path'
import { getSystemErrorName } from 'node:util'
import { unixSockets } from '../../../dataplane/internal.ts'
import { errno } from '../../../dataplane/linux.ts'
import { FlanneletteError } from '../../base/errors.ts'
import type { NamedDescriptors } from '../../base/shared-descriptors.ts'
import { isOlderVersion } from '../../base/version.ts'
import type { RunOptions } from '../../config/options.ts'
import { listInstances } from '../../model/instances/registry.ts'
import { refuseChanges, takeoverError } from '../node/inherited-node.ts'
import { apiSocketPath } from '../observe/operations.ts'
import { Channel, type Offer, type Received, TAKEOVER_LIMIT_MS, UPGRADE_REQUEST, UPGRADE_RESPONSE } from './channel.ts'

type Files = Pick<RunOptions, 'stateDirectory' | 'apiSocket'>
type Successor = Pick<Offer, 'version' | 'flags' | 'service'>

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
    const running = (await listInstances()).find((one) => one.stateDirectory === resolve(files.stateDirectory))
    const path = apiSocketPath(running ?? files)
    const stream = (await unixSockets()).UnixStream.connect(path)
    if (stream === -errno.ENOENT || stream === -errno.ECONNREFUSED) return null
    if (stream === -errno.EACCES) {
      throw new FlanneletteError('not-permitted', `permission denied for the socket ${path}`, { remedy: 'run as root' })
    }
    if (typeof stream === 'number') throw takeoverError(`cannot connect to ${path} (${getSystemErrorName(stream)})`)
    const channel = new Channel(stream, UPGRADE_REQUEST)
    try {
      const offer = await channel.receive(limitMs, UPGRADE_RESPONSE)
      if (offer.type !== 'offer') throw errorOf(offer)
      refuseUnsuitable(offer, own)
      return new Predecessor(channel, offer)
    } catch (error) {
      channel.send({ type: 'abort', why: (error as Error).message })
      throw error
    }
  }

  get pid(): number {
    return this.#channel.peerPid
  }

  /** Reports the outcome of `start`. Resolves when this process is to read the packets. @throws as {@link replace} */
  relieve(start: Promise<void>): Promise<void> {
    return this.#step(start, 'started', 'forward')
  }

  /**
   * Reports the outcome of `trial`. Resolves when this process is the node's daemon.
   * @throws what `trial` throws; FlanneletteError `takeover-failed`
   */
  replace(trial: Promise<void>): Promise<void> {
    return this.#step(trial, 'ready', 'done')
  }

  /** A predecessor that has died counts as one that agrees. */
  async #step(work: Promise<void>, report: 'started' | 'ready', agreement: 'forward' | 'done'): Promise<void> {
    const channel = this.#channel
    // Longer than the predecessor waits, so that it decides unless it hangs.
    const agreed = channel.receive(1.5 * TAKEOVER_LIMIT_MS).then((answer) => {
      if (answer.type === agreement || answer.type === 'closed') return
      channel.close() // a late `done` must fail
      throw errorOf(answer)
    })
    try {
      await Promise.all([work.then(() => channel.send({ type: report })), agreed])
    } catch (error) {
      channel.send({ type: 'abort', why: (error as Error).message })
      throw error
    }
  }

  /** Resolves when the replaced daemon has ended. */
  awaitExit(): Promise<void> {
    return this.#channel.awaitExit()
  }
}

function refuseUnsuitable({ version, service, flags }: Offer, own: Successor): void {
  if (isOlderVersion(own.version, version)) {
    throw takeoverError(`version ${own.version} is older than the running version ${version}`)
  }
  // systemd would stop the unit when the running daemon ends, or supervise a process without the unit's limits.
  if (service.NOTIFY_SOCKET !== undefined && service.INVOCATION_ID !== own.service.INVOCATION_ID) {
    throw takeoverError('the running daemon belongs to a systemd unit', 'use "systemctl reload" on that unit')
  }
  refuseChanges(flags, own.flags)
}

function errorOf(answer: Received): FlanneletteError {
  if (answer.type === 'abort') {
    return takeoverError(
      `the running daemon refuses: ${answer.why}`,
      'check it with "flannelette status", or restart it',
    )
  }
  if (answer.type === 'timeout') return takeoverError('the running daemon does not answer')
  if (answer.type === 'closed') return takeoverError('the running daemon closed the connection', 'try again')
  return takeoverError('the version of the running daemon does not support takeovers')
}
