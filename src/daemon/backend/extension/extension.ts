// The backend `extension`: commands of the operator connect the nodes. One runs before the lease is acquired, and its output
// becomes part of the lease; one runs after the lease is acquired; and for each peer one runs when it joins and one when it
// leaves (peer-commands.ts decides when, journal.ts remembers the peers). Values reach a command only by its environment and
// its standard input; all of them are formatted here, from numbers.
import { formatAddress, formatPrefix, type Prefix, type UnderlayAddress } from '../../../../dataplane/index.ts'
import { type Clock, systemClock } from '../../../base/clock.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import type { Log } from '../../../base/log.ts'
import { maskSecrets } from '../../../base/secrets.ts'
import type { ExtensionCommands } from '../../../config/backend-config.ts'
import { COMMAND_KEYS } from '../../../config/backends/extension.ts'
import { isUnchanged } from '../../../model/lease/diff.ts'
import { type Lease, nameOf, subnetTexts, tunnelFor } from '../../../model/lease/lease.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import type { PeerPath } from '../../../model/status/peer-paths.ts'
import type { Backend, BackendReport } from '../backend.ts'
import { type LocalNode, localNetworks, networkFor } from '../node.ts'
import { emptyReport } from '../report.ts'
import { type ExtensionResult, runConfigured } from './configured-command.ts'
import type { ExtensionJournal } from './journal.ts'
import { PeerCommands, type PeerEvent, type PendingPeer } from './peer-commands.ts'

/** A command that takes longer is killed, milliseconds. */
const COMMAND_LIMIT_MS = 30_000
/** Characters of a command's output that go into the log. */
const LOGGED_OUTPUT = 500

type CommandName = keyof typeof COMMAND_KEYS
type Variables = Readonly<Record<string, string>>

export interface ExtensionTools {
  readonly log: Log
  /** Environment of the commands, without secrets. */
  readonly environment: Readonly<Record<string, string | undefined>>
  /** Peers for which commands have run, across runs of the daemon. Default: none are remembered. */
  readonly journal?: Pick<ExtensionJournal, 'read' | 'add' | 'remove'>
  readonly clock?: Clock
  /** Replaces the processes of commands in tests. */
  readonly run?: typeof runConfigured
}

export class ExtensionBackend implements Backend {
  readonly #commands: ExtensionCommands
  readonly #tools: ExtensionTools
  readonly #peers: PeerCommands<Lease>
  #generation = 0

  constructor(commands: ExtensionCommands, tools: ExtensionTools) {
    this.#commands = commands
    this.#tools = tools
    const work = {
      add: (peer: Lease) => this.#add(peer),
      remove: (peer: Lease) => this.#remove(peer),
      report: (event: PeerEvent) => this.#logEvent(event),
    }
    this.#peers = new PeerCommands(work, tools.clock ?? systemClock(), isUnchanged)
  }

  /** Resolves with the output of the command before the lease. @throws FlanneletteError `host-command` when it fails */
  async prepare(): Promise<string | undefined> {
    return this.#commands.preStartup === null ? undefined : this.#mustRun('preStartup', {})
  }

  /** @throws FlanneletteError `host-command` when the command fails */
  async start(node: LocalNode): Promise<void> {
    this.#peers.recall(this.#tools.journal?.read() ?? new Map())
    if (this.#commands.postStartup === null) return
    const networks = localNetworks(node)
    const ipv4 = networkFor(networks, 'ipv4')
    const addresses = node.tunnels.map(({ underlayAddress }) => underlayAddress)
    await this.#mustRun('postStartup', {
      NETWORK: textOf(ipv4?.network),
      SUBNET: textOf(ipv4?.subnet),
      IPV6SUBNET: textOf(networkFor(networks, 'ipv6')?.subnet),
      PUBLIC_IP: addressText(addresses.find((address) => typeof address === 'number')),
      PUBLIC_IPV6: addressText(addresses.find((address) => typeof address === 'bigint')),
    })
  }

  /** No command runs for another underlay address. */
  async update(): Promise<void> {}

  async setPeers(peers: readonly Lease[]): Promise<number> {
    this.#peers.want(new Map(peers.map((peer) => [nameOf(peer), peer])))
    this.#generation += 1
    return this.#generation
  }

  async stop(mode: 'keep' | 'remove'): Promise<void> {
    if (mode === 'keep') return this.#peers.close()
    for (const [peer, failure] of await this.#peers.removeAll()) {
      this.#tools.log.warn('peer-kept', `${COMMAND_KEYS.subnetRemove} for ${peer} failed: ${failure}`)
    }
  }

  /** A peer whose command has succeeded has the path that the operator's commands made, which is not known here. */
  report(): BackendReport {
    const paths = new Map<string, PeerPath>()
    for (const pending of this.#peers.pending.values()) {
      for (const subnet of subnetTexts(pending.peer)) {
        paths.set(subnet, { kind: 'none', reason: pendingReason(subnet, pending) })
      }
    }
    return { ...emptyReport('commands'), paths }
  }

  async #mustRun(name: CommandName, variables: Variables): Promise<string> {
    const { output, failure, isTruncated } = await this.#execute(name, variables, '\n')
    if (failure === null && isTruncated && name === 'preStartup') {
      throw new FlanneletteError('host-command', `Backend.${COMMAND_KEYS[name]} wrote more than 64 KiB`, {
        remedy: 'Make the command print less. Its output becomes part of the lease, so it cannot be truncated.',
      })
    }
    if (failure === null) return output
    const printed = output === '' ? '' : `: ${clipped(output)}`
    throw new FlanneletteError('host-command', `Backend.${COMMAND_KEYS[name]} failed (${failure})${printed}`, {
      remedy: 'Correct the command in the network config. It runs without a shell unless Backend.Shell is true.',
    })
  }

  #add(peer: Lease): Promise<string | null> {
    this.#tools.journal?.add(peer)
    return this.#runFor('subnetAdd', peer)
  }

  async #remove(peer: Lease): Promise<string | null> {
    const failure = await this.#runFor('subnetRemove', peer)
    if (failure === null) this.#tools.journal?.remove(nameOf(peer))
    return failure
  }

  async #runFor(name: 'subnetAdd' | 'subnetRemove', peer: Lease): Promise<string | null> {
    if (this.#commands[name] === null) return null
    const { publicIp, publicIpv6, backendData, backendV6Data } = peer.attributes
    const variables = {
      SUBNET: textOf(tunnelFor(peer, 'ipv4')?.subnet),
      IPV6SUBNET: textOf(tunnelFor(peer, 'ipv6')?.subnet),
      PUBLIC_IP: publicIp === 0 ? '' : formatAddress(publicIp),
      PUBLIC_IPV6: addressText(publicIpv6 ?? undefined),
    }
    const data = [backendData, backendV6Data].find((value) => typeof value === 'string') ?? ''
    const { output, failure } = await this.#execute(name, variables, `${data}\n`)
    return failure === null || output === '' ? failure : `${failure}: ${clipped(output)}`
  }

  async #execute(name: CommandName, variables: Variables, input: string): Promise<ExtensionResult> {
    const { environment, log, run = runConfigured } = this.#tools
    const command = { text: this.#commands[name] ?? '', shell: this.#commands.shell }
    const outcome = await run(command, { variables, environment, input, limitMs: COMMAND_LIMIT_MS })
    // The output before the lease is for other nodes, and may be a key: only its length is logged.
    const printed =
      name === 'preStartup' ? `${outcome.output.length} characters for the lease` : clipped(outcome.output)
    const fields = { ...variables, ...(printed === '' ? {} : { output: printed }) }
    const how = outcome.failure === null ? 'has run' : `failed (${outcome.failure})`
    const level = name === 'subnetAdd' || name === 'subnetRemove' ? 'debug' : 'info'
    log[level]('extension-command', `${COMMAND_KEYS[name]} ${how}`, fields)
    return outcome
  }

  #logEvent({ peer, what, failure, failures, givenUp }: PeerEvent): void {
    const { log } = this.#tools
    const key = keyOf(what)
    if (failure === null) {
      log.info('peer-programmed', `${key} for ${peer} succeeded after ${failures} failed attempts`)
      return
    }
    if (givenUp) this.#tools.journal?.remove(peer)
    const next = givenUp ? 'given up' : 'trying again'
    log.warn('peer-pending', `${key} for ${peer} failed, ${next}: ${failure}`, { failures })
  }
}

function keyOf(what: PeerEvent['what']): string {
  return COMMAND_KEYS[what === 'add' ? 'subnetAdd' : 'subnetRemove']
}

function pendingReason(subnet: string, { what, failure, failures }: PendingPeer<Lease>): Condition {
  const command = keyOf(what)
  if (failure === null) return condition('extension-command-running', subnet, { command })
  return condition('extension-command-failed', subnet, { command, failures, cause: failure })
}

function textOf(prefix: Prefix | undefined): string {
  return prefix === undefined ? '' : formatPrefix(prefix)
}

function addressText(address: UnderlayAddress | undefined): string {
  return address === undefined ? '' : formatAddress(address)
}

function clipped(output: string): string {
  const masked = maskSecrets(output).replace(/\s*\n\s*/g, ' / ')
  return masked.length <= LOGGED_OUTPUT ? masked : `${masked.slice(0, LOGGED_OUTPUT)}…`
}
