// Keeps one TAP of the relay on each bridge of pods. Bridges come and go with their first and last container.
import { containsAddress, type Ipv4Prefix, parseIpv4 } from '../../dataplane/index.ts'
import { FlanneletteError } from '../base/errors.ts'
import type { Log } from '../base/log.ts'
import { batch, type LinkInfo } from '../host/ip.ts'
import { linkNamed } from '../host/links.ts'
import { bridgesIn, podPortsOf, rangeOnLink, relayPortName } from '../host/pod-bridge.ts'
import { kernelHasIpv6 } from '../host/sysctl.ts'
import type { RelayNode } from './node.ts'
import { MAX_BRIDGES } from './relay/forwarder.ts'
import type { MulticastRelay } from './relay/relay.native.ts'

/** A bridge without a MAC of its own takes the lowest of its ports. */
const HIGHEST_MAC = 'fe:ff:ff:ff:ff:ff'
/** Frames that wait for the relay: 200 ms of 200 Mbit/s. */
const QUEUE_FRAMES = 4096
/** The value of `mcast_router` with which a port, or the bridge itself, gets all groups although the bridge snoops. */
const PERMANENT_ROUTER = 2

/** Returns the addresses that a link has in a subnet. */
export function heldAddresses(subnet: Ipv4Prefix, { addr_info = [] }: LinkInfo): number[] {
  return addr_info.flatMap(({ local }) => parseIpv4(local) ?? []).filter((address) => containsAddress(subnet, address))
}

export class BridgePorts {
  readonly #relay: MulticastRelay
  readonly #log: Log
  /** By the name of each TAP, the addresses of its bridge when it was opened. */
  readonly #openedWith = new Map<string, string>()

  constructor(relay: MulticastRelay, log: Log) {
    this.#relay = relay
    this.#log = log
  }

  /** Resolves with the bridges that have a TAP now. @throws FlanneletteError `host-command`, `tun-unavailable` */
  async follow(node: RelayNode): Promise<LinkInfo[]> {
    const bridges = bridgesIn([node.subnet], node.links).filter(
      (bridge) => bridge.linkinfo?.info_kind === 'bridge' && podPortsOf(bridge, node.links).length > 0,
    )
    if (bridges.length > MAX_BRIDGES) {
      this.#log.warn('multicast-limit', `only the first ${MAX_BRIDGES} of ${bridges.length} bridges get multicast`)
      bridges.length = MAX_BRIDGES
    }
    for (const [name, addresses] of this.#openedWith) {
      const bridge = bridges.find((candidate) => relayPortName(candidate) === name)
      if (bridge !== undefined && addressesText(bridge) === addresses && linkNamed(node, name) !== undefined) continue
      this.#relay.closePort(name)
      this.#openedWith.delete(name)
    }
    for (const bridge of bridges) {
      await keepHostListening(bridge)
      await this.#attach(bridge, node)
    }
    return bridges
  }

  async #attach(bridge: LinkInfo, node: RelayNode): Promise<void> {
    const name = relayPortName(bridge)
    const isNew = !this.#openedWith.has(name)
    if (isNew) this.#open(name, bridge, node.subnet)
    // A bridge takes the lowest MTU of its ports.
    const mtu = Math.max(...podPortsOf(bridge, node.links).map((port) => port.mtu))
    const tap = isNew ? undefined : linkNamed(node, name)
    if (tap?.master === bridge.ifname && tap.mtu === mtu && tap.address === HIGHEST_MAC && tap.flags.includes('UP'))
      return
    await batch('ip', [
      ...(isNew && kernelHasIpv6() ? [`link set ${name} addrgenmode none`] : []),
      `link set ${name} address ${HIGHEST_MAC} mtu ${mtu} txqueuelen ${QUEUE_FRAMES}`,
      `link set ${name} master ${bridge.ifname}`,
      `link set ${name} type bridge_slave mcast_router ${PERMANENT_ROUTER} learning off flood off`,
      `link set ${name} up`,
    ])
    this.#relay.querySoon()
  }

  #open(name: string, bridge: LinkInfo, subnet: Ipv4Prefix): void {
    const pods = rangeOnLink(bridge, subnet) as Ipv4Prefix
    const failure = this.#relay.openPort(name, { pods, address: heldAddresses(subnet, bridge)[0]! })
    if (failure !== null) {
      const remedy = 'Check that /dev/net/tun exists, and that no other device has this name.'
      throw new FlanneletteError('tun-unavailable', `cannot create the TAP ${name} (errno ${failure.errno})`, {
        remedy,
      })
    }
    this.#openedWith.set(name, addressesText(bridge))
    this.#log.info('multicast-bridge', `relaying for the pods on ${bridge.ifname}`)
  }
}

/**
 * With a querier, a bridge stops flooding. The host drops the relay's queries, because they come from its own address, so the
 * bridge would forget the groups of the host's programs. The setting outlasts the relay, as the bridge's memory of a querier does.
 */
async function keepHostListening({ ifname, linkinfo }: LinkInfo): Promise<void> {
  // A kernel that cannot snoop has no such setting.
  const { mcast_router = PERMANENT_ROUTER } = linkinfo?.info_data ?? {}
  if (mcast_router === PERMANENT_ROUTER) return
  await batch('ip', [`link set dev ${ifname} type bridge mcast_router ${PERMANENT_ROUTER}`])
}

function addressesText({ addr_info = [] }: LinkInfo): string {
  return addr_info.flatMap(({ family, local, prefixlen }) => (family === 'inet' ? `${local}/${prefixlen}` : [])).join()
}
