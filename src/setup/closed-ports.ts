// The ports of a running node and of its member of the store that the firewall of this host closes to other hosts.

import { readFileSync } from 'node:fs'
import { FlanneletteError } from '../base/errors.ts'
import { orNull } from '../base/or-null.ts'
import { type Remedy, steps } from '../base/remedy.ts'
import { echo } from '../host/echo.ts'
import { findDropCauses } from '../host/firewall/remedy/drop-causes.ts'
import { readRuleset } from '../host/firewall/verdict/read-ruleset.ts'
import type { HostRuleset } from '../host/firewall/verdict/ruleset.ts'
import type { Flow } from '../host/flows.ts'
import { type LinkInfo, showJson } from '../host/ip.ts'
import { KnownMembers } from '../model/state/store-members.ts'
import { neededFlows } from '../tools/doctor/needed-flows.ts'
import { checkedPaths } from '../tools/doctor/node-flows.ts'
import { askNodeView, type NodeView } from '../tools/node/node-view.ts'
import { setupError } from './changes/record.ts'
import { storePorts } from './etcd/layout.ts'

const MAX_PROBED_PEERS = 3

export interface PortFacts {
  readonly view: NodeView
  readonly links: readonly LinkInfo[]
  readonly ruleset: HostRuleset
  /** The URLs for clients of the members of the store. */
  readonly storeUrls: readonly string[]
}

export interface ClosedPort {
  readonly cause: string
  readonly remedy: Remedy
  /** The addresses of the hosts to which it is closed. */
  readonly peers: readonly string[]
}

/** Never rejects. A firewall that cannot be read closes no port. */
export async function readPortFacts(stateDirectory: string): Promise<PortFacts> {
  const [view, ruleset, links] = await Promise.all([
    askNodeView(stateDirectory),
    readRuleset(),
    // Without the links a remedy names single peers.
    showJson<LinkInfo>('ip', ['address', 'show']).catch(() => []),
  ])
  return { view, ruleset, links, storeUrls: new KnownMembers(stateDirectory).read().members }
}

/** @param memberPort the port for clients; `null` on a host without a member */
export function closedPortsOf(facts: PortFacts, memberPort: number | null): ClosedPort[] {
  return [...closedTunnelPorts(facts), ...(memberPort === null ? [] : closedStorePorts(facts, memberPort))]
}

/** The checks before the start have evaluated the flows that stand for any peer. */
function isOfPeer({ peer, isForLater }: Flow): boolean {
  return peer !== undefined && !isForLater
}

function closedTunnelPorts(facts: PortFacts): ClosedPort[] {
  return closedTo(neededFlows(facts).tunnel.filter(isOfPeer), facts.ruleset)
}

/** All nodes need the port for clients, and only members need the other. */
export function closedStorePorts(facts: PortFacts, memberPort: number): ClosedPort[] {
  const { storeClients, storeMembers } = neededFlows({ ...facts, storePorts: storePorts(memberPort) })
  return [storeClients, storeMembers].flatMap((flows) => closedTo(flows.filter(isOfPeer), facts.ruleset))
}

/** Leaves out rules whose effect is not known. */
export function closedTo(flows: readonly Flow[], ruleset: HostRuleset): ClosedPort[] {
  const faults = findDropCauses(flows, ruleset).filter(({ kind }) => kind === 'fault')
  return faults.map((fault) => ({
    cause: fault.cause,
    remedy: fault.opening ?? fault.remedy,
    peers: fault.flows.flatMap(({ peer }) => peer ?? []),
  }))
}

export function closedPortText({ cause, remedy }: ClosedPort): Remedy {
  return steps(`the firewall of this host closes a port: ${cause}`, remedy)
}

/** A firewall admits replies, so WireGuard can work through a closed port. Only a probe tells. */
export async function isCutOffByFirewall(facts: PortFacts): Promise<boolean> {
  const peers = closedTunnelPorts(facts).flatMap((port) => port.peers)
  const paths = checkedPaths(facts.view).filter(({ publicIp }) => peers.includes(publicIp))
  if (paths.length === 0) return false
  const probes = paths.slice(0, MAX_PROBED_PEERS).map(({ respondingIp }) => echo(respondingIp, { count: 1 }))
  const results = await Promise.allSettled(probes)
  return results.every((result) => result.status === 'fulfilled' && result.value.received === 0)
}

/** The check of doctor whose name `--ignore-check` takes. */
export const STORE_PORTS_CHECK = 'store-ports'

/** TCP_ESTABLISHED in the kernel's lists of sockets. */
const ESTABLISHED = '01'

/** @throws FlanneletteError `setup-failed` */
// A learner catches up over connections that it opens itself, so etcd would promote a member that no host can reach.
export function refuseClosedStorePorts(facts: PortFacts, memberPort: number): void {
  const closed = closedStorePorts(facts, memberPort)
  if (closed[0] === undefined) return
  const remedies = steps(...closed.map(({ remedy }) => remedy))
  throw setupError(
    `other hosts would not reach the etcd member on this host: ${closed[0].cause}`,
    steps(remedies, `Then repeat this command. To skip this check instead, add --ignore-check ${STORE_PORTS_CHECK}.`),
  )
}

/**
 * Each member keeps a connection to the peer port of every other. This also finds a firewall between the hosts.
 * @throws FlanneletteError which is retryable
 */
export function requireConnectedMember(memberPort: number, sockets = readTcpSockets()): void {
  const [clientPort, peerPort] = storePorts(memberPort)
  const isConnected = sockets.split('\n').some((line) => {
    const [, local = '', , state] = line.trim().split(/\s+/)
    return state === ESTABLISHED && Number.parseInt(local.split(':')[1] ?? '', 16) === peerPort
  })
  if (isConnected) return
  throw new FlanneletteError(
    'setup-failed',
    `no other etcd member has connected to TCP port ${peerPort} of this host`,
    {
      remedy: `Open the TCP ports ${clientPort} and ${peerPort} in the firewalls between the hosts.`,
      retryable: true,
    },
  )
}

function readTcpSockets(): string {
  // A kernel without IPv6 lacks the second list.
  return ['tcp', 'tcp6'].map((list) => orNull(() => readFileSync(`/proc/net/${list}`, 'latin1')) ?? '').join('')
}
