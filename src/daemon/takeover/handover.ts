// The running daemon's side of a takeover (channel.ts). Its control plane pauses from the offer on, its workers
// once the successor has started. Both resume if it fails, ends or hangs.
//
// The successor inherits the descriptors. With its own queues and SO_REUSEPORT sockets, the kernel would discard the packets
// that wait in the old ones, and would send flows to a successor that hangs. Other queues would also reorder flows.
// Only the driver `dgram` also receives in standby.
//
// A takeover that could not be undone is refused, such as one that would run the commands of `extension`. A hanging successor
// in another PID namespace cannot be killed; it exits as soon as it runs again.

import type { PausableClock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { SharedDescriptors } from '../../base/shared-descriptors.ts'
import { sanitize } from '../../base/text.ts'
import { type InheritedNode, whyNotHandOver } from '../node/inherited-node.ts'
import type { NodeAgent } from '../node/node-agent.ts'
import type { UnixStream } from '../unix/unix-stream.native.ts'
import { Channel, type Offer, PROTOCOL, type Received, TAKEOVER_LIMIT_MS, UPGRADE_RESPONSE } from './channel.ts'

/** Characters of a successor's error that go into the log. */
const MAX_OF_REASON = 1000
/** Longest standby, milliseconds: the workers then read again, in case the successor hangs. */
const STANDBY_LIMIT_MS = 1000

export interface HandoverOptions {
  readonly agent: Pick<NodeAgent, 'pause' | 'resume' | 'report'>
  /** The clock of every reconciler that changes the host. */
  readonly clock: Pick<PausableClock, 'pause' | 'resume'>
  readonly descriptors: SharedDescriptors
  readonly daemon: Pick<Offer, 'version' | 'flags' | 'service'>
  readonly log: Log
}

export type SuccessorProcess = Pick<Channel, 'peerPid' | 'peerName'>

export class Handover {
  readonly #options: HandoverOptions
  #successor: Channel | null = null
  #isCancelled = false
  #resolveDone!: (successor: SuccessorProcess) => void
  /** Resolves with the successor once that is the node's daemon: this process must end, and remove nothing. */
  readonly done = new Promise<SuccessorProcess>((resolve) => {
    this.#resolveDone = resolve
  })

  constructor(options: HandoverOptions) {
    this.#options = options
  }

  async accept(stream: UnixStream): Promise<void> {
    const { agent, clock, descriptors, log } = this.#options
    const channel = new Channel(stream, UPGRADE_RESPONSE)
    const { peerName } = channel
    const why = this.#successor === null ? whyNotHandOver(agent.report()) : 'another takeover is in progress'
    if (why !== null) return this.#refuse(channel, why)
    this.#successor = channel
    log.info('handing-over', `handing the node over to ${peerName}`)
    const node = await agent.pause()
    clock.pause()
    const failure = await this.#offer(channel, node)
    if (failure === null) return this.#resolveDone(channel)
    void descriptors.setStandby(false)
    await channel.awaitExit()
    clock.resume()
    this.#successor = null
    if (this.#isCancelled) return
    agent.resume()
    log.warn('takeover-failed', `the takeover by ${peerName} failed, this daemon continues: ${failure}`)
  }

  /** A running node that cannot be shared stops if the successor asks for that. */
  async #refuse(channel: Channel, why: string): Promise<void> {
    const { agent, log } = this.#options
    const isFree = () => this.#successor === null && !this.#isCancelled && agent.report().stage === 'running'
    const canStop = isFree()
    log.warn('takeover-refused', `refused a takeover by ${channel.peerName}: ${why}`)
    channel.send({ type: 'abort', why, canStop })
    const isAsked = canStop && (await channel.receive(TAKEOVER_LIMIT_MS)).type === 'ready'
    if (!isAsked || !isFree() || !channel.send({ type: 'done' })) return channel.close()
    this.#successor = channel
    this.#resolveDone(channel)
  }

  /** Ends a takeover that is in progress, and its successor: the node is to stop. */
  cancel(): void {
    this.#isCancelled = true
    this.#successor?.send({ type: 'abort', why: 'it is stopping' })
    this.#successor?.close()
    this.#successor?.killPeer()
  }

  /** Resolves with `null` when the successor has the node, else with the reason. */
  async #offer(channel: Channel, node: InheritedNode): Promise<string | null> {
    const { daemon } = this.#options
    const offered = [...this.#options.descriptors.offered()]
    const descriptors = offered.map(([name, fds]) => [name, fds.length] as const)
    const attached = offered.flatMap(([, fds]) => fds)
    if (!channel.send({ type: 'offer', protocol: PROTOCOL, ...daemon, node, descriptors }, attached))
      return 'the offer could not be sent'
    const response = await this.#awaitTrial(channel)
    if (response.type === 'ready' && channel.send({ type: 'done' })) return null
    if (response.type === 'ready' || response.type === 'closed') return 'the successor exited'
    if (response.type === 'abort') return sanitize(String(response.why), MAX_OF_REASON)
    const fault =
      response.type === 'timeout' ? `was not ready within ${TAKEOVER_LIMIT_MS / 1000} s` : 'sent an unknown message'
    const why = `the successor ${fault}`
    channel.send({ type: 'abort', why }) // for a successor in another pid namespace, which cannot be killed
    channel.killPeer()
    return why
  }

  /** Leaves the packets to the successor when it has started. Resolves with its last message. */
  async #awaitTrial(channel: Channel): Promise<Received> {
    const { descriptors } = this.#options
    const deadline = performance.now() + TAKEOVER_LIMIT_MS
    const started = await channel.receive(TAKEOVER_LIMIT_MS)
    if (started.type !== 'started') return started
    const limit = setTimeout(() => void descriptors.setStandby(false), STANDBY_LIMIT_MS)
    // Not awaited: a worker that hangs must not disable the deadline.
    void descriptors.setStandby(true).then(() => channel.send({ type: 'forward' }))
    return channel.receive(deadline - performance.now()).finally(() => clearTimeout(limit))
  }
}
