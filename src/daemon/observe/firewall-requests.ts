// Asks the service that keeps our rules in ufw or firewalld for an update, after each change of what those rules depend on.
// So that service need not run in between.
import { readdirSync } from 'node:fs'
import { isIP } from 'node:net'
import type { Clock } from '../../base/clock.ts'
import { orNull } from '../../base/or-null.ts'
import { recordedEngine } from '../../host/container-engine.ts'
import { requestFirewallUpdate } from '../../model/state/firewall-request.ts'
import { hasKeptFirewall, readChoices } from '../../model/state/setup-choices.ts'
import { hostIn, KnownMembers } from '../../model/state/store-members.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { knowsAllPeers } from '../../model/status/status-line.ts'

/** For what no event shows: a rule that was deleted by hand, and a new address behind the name of a member. */
const RECHECK_MS = { usual: 3_600_000, withNames: 600_000 }

/** What the rules depend on besides the status. */
export interface FirewallHost {
  readonly firewall: string | undefined
  readonly devices: readonly string[]
  readonly engine: string | undefined
  readonly memberUrls: readonly string[]
}

export class FirewallRequests {
  readonly #clock: Clock
  readonly #readHost: () => FirewallHost | null
  readonly #request: () => boolean
  #status: DaemonStatus | null = null
  /** The inputs of the last request; empty while the operator manages the firewall. */
  #requested = ''
  #requestedAtMs = 0

  constructor(clock: Clock, readHost: () => FirewallHost | null, request = requestFirewallUpdate) {
    this.#clock = clock
    this.#readHost = readHost
    this.#request = request
  }

  /** Call it with each status, and after a change of the state directory. It starts no program, and never throws. */
  note(status = this.#status): void {
    this.#status = status
    if (status?.node == null || status.state === 'stopping') return
    const host = orNull(this.#readHost)
    const inputs = host === null ? '' : inputsOf(status, host)
    const nowMs = this.#clock.bootMs()
    const isOld = host !== null && nowMs >= this.#requestedAtMs + recheckMsOf(host)
    if ((inputs === this.#requested && !isOld) || !this.#request()) return
    this.#requested = inputs
    this.#requestedAtMs = nowMs
  }
}

/** Returns `null` unless flannelette keeps the rules of this node. */
export function readFirewallHost(stateDirectory: string): FirewallHost | null {
  if (!hasKeptFirewall(stateDirectory)) return null
  const { members, learners } = new KnownMembers(stateDirectory).read()
  return {
    firewall: readChoices()?.firewall,
    devices: readdirSync('/sys/class/net').filter((name) => !name.startsWith('veth')),
    engine: recordedEngine(stateDirectory)?.name,
    memberUrls: [...members, ...learners],
  }
}

function inputsOf(status: DaemonStatus, host: FirewallHost): string {
  const { node, lease, wireguard, peers } = status
  const paths = peers.map(({ publicIp, publicIpv6, ways }) => [publicIp, publicIpv6, ways?.map(({ way }) => way)])
  return JSON.stringify([host, knowsAllPeers(status), node, lease?.publicIp, wireguard?.hub, paths])
}

function recheckMsOf({ memberUrls }: FirewallHost): number {
  return memberUrls.every((url) => isIP(hostIn(url)) !== 0) ? RECHECK_MS.usual : RECHECK_MS.withNames
}
