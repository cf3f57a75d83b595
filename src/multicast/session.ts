// The relay for as long as the node has one subnet.

import { formatAddress, formatIpv4, formatPrefix } from '../../dataplane/index.ts'
import { errno } from '../../dataplane/linux.ts'
import { FlanneletteError, withRemedy } from '../base/errors.ts'
import type { Log } from '../base/log.ts'
import { sh, step } from '../base/remedy.ts'
import { findDropCauses } from '../host/firewall/remedy/drop-causes.ts'
import { readBoundedRuleset } from '../host/firewall/verdict/read-ruleset.ts'
import { filtersBridged } from '../host/flows.ts'
import { bridgedPods } from '../host/pod-bridge.ts'
import { readHost } from '../host/snapshot.ts'
import { BridgePorts, heldAddresses } from './bridge-ports.ts'
import { groupFlow, relayFlows } from './flows.ts'
import type { RelayNode } from './node.ts'
import type { MulticastRelay } from './relay/relay.native.ts'
import { MAX_GROUPS, RELAY_PORT } from './relay/relay-message.ts'
import type { RelayPeer, RelayReport } from './relay-report.ts'

/** The group of DDS stands for any group. */
const SAMPLE_GROUP = '239.255.0.1'

export class RelaySession {
  node: RelayNode
  readonly #relay: MulticastRelay
  readonly #log: Log
  readonly #ports: BridgePorts
  readonly #stop = new AbortController()
  readonly #running: Promise<void>
  #bridges: readonly string[] = []
  /** The bridges and the number of working relays at the last check of the firewall. */
  #checkedFor = ''

  /** @throws FlanneletteError `port-busy` */
  static async open(node: RelayNode, log: Log, onUnknownRelay: () => void): Promise<RelaySession> {
    const onTableFull = () =>
      log.warn('multicast-limit', `pods listen to more than ${MAX_GROUPS} groups; the later ones are not carried`)
    const { MulticastRelay } = await import('./relay/relay.native.ts')
    const opened = MulticastRelay.open(node.subnet, { onUnknownRelay, onTableFull })
    const where = `${formatAddress(node.subnet.address)}:${RELAY_PORT}`
    if ('step' in opened) {
      if (opened.errno !== errno.EADDRINUSE) throw new Error(`cannot listen on ${where} (errno ${opened.errno})`)
      const remedy = step('Find that program, and move it to another port.', sh`ss -ulpn sport = ${RELAY_PORT}`)
      throw new FlanneletteError('port-busy', `another program has the UDP port ${where}`, { remedy })
    }
    log.info('multicast-started', `relaying multicast for ${formatPrefix(node.subnet)} on UDP ${where}`)
    return new RelaySession(node, opened, log)
  }

  private constructor(node: RelayNode, relay: MulticastRelay, log: Log) {
    this.node = node
    this.#relay = relay
    this.#log = log
    this.#ports = new BridgePorts(relay, log)
    this.#running = relay.run(this.#stop.signal)
  }

  /** Takes a newer reading of the node, with the same subnet. @throws FlanneletteError `host-command`, `tun-unavailable` */
  async follow(node: RelayNode): Promise<void> {
    this.node = node
    const hostAddresses = node.links.flatMap((link) => heldAddresses(node.subnet, link))
    this.#relay.setNode(
      node.peers.map(({ subnet }) => subnet),
      hostAddresses,
      node.tunnel.mtu,
    )
    this.#bridges = (await this.#ports.follow(node)).map(({ ifname }) => ifname)
    const working = [...this.#relay.groups.relays.values()].filter(({ hearsUs }) => hearsUs)
    const situation = [working.length, ...this.#bridges].join()
    if (situation === this.#checkedFor) return
    this.#checkedFor = situation
    await this.#checkFirewall(node)
  }

  async close(): Promise<void> {
    this.#stop.abort()
    await this.#running
    this.#relay.close()
  }

  async report(): Promise<RelayReport> {
    const unresponsive = await this.#relay.probe()
    const { local, relays, receivers } = this.#relay.groups
    const subnets = new Map(this.node.peers.map(({ subnet }) => [subnet.address | 0, formatPrefix(subnet)]))
    const addresses = [...new Set([...local.keys(), ...receivers.keys()])].sort((a, b) => a - b)
    const groups = addresses.map((group) => ({
      group: formatIpv4(group >>> 0),
      isLocal: local.has(group),
      peers: (receivers.get(group) ?? []).flatMap((relay) => subnets.get(relay) ?? []).sort(),
    }))
    const peers = this.node.peers.flatMap(({ subnet, name }): RelayPeer[] => {
      const heard = relays.get(subnet.address | 0)
      const peer = { subnet: formatPrefix(subnet), name }
      if (unresponsive.has(subnet.address | 0)) return [{ ...peer, relay: 'silent' }]
      if (heard !== undefined) return [{ ...peer, relay: heard.hearsUs ? 'ok' : 'one-way' }]
      return this.node.arePeersKnown ? [{ ...peer, relay: 'silent' }] : []
    })
    const node = { subnet: formatPrefix(this.node.subnet), bridges: this.#bridges }
    const { counters } = this.#relay
    return { waiting: null, ...node, groups, peers, areAllPeersListed: this.node.arePeersKnown, counters }
  }

  async #checkFirewall({ network, subnet, tunnel, links, peers }: RelayNode): Promise<void> {
    const [ruleset, { settings }] = await Promise.all([readBoundedRuleset(), readHost(['settings'])])
    const bridged = bridgedPods(subnet, links)
      .filter(({ bridge }) => filtersBridged({ links, settings }, bridge, 'ipv4'))
      .map(({ bridge, pod }) => groupFlow(formatPrefix(network), bridge, pod, SAMPLE_GROUP))
    const flows = [...relayFlows(network, subnet, tunnel.ifname, peers[0]?.subnet), ...bridged]
    for (const found of findDropCauses(flows, ruleset)) {
      if (found.kind !== 'fault') continue
      this.#log.warn('multicast-firewall', withRemedy(found.cause, found.opening ?? found.remedy))
    }
  }
}
