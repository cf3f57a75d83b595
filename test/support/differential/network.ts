// The namespaces of one run of the differential test: pod, host, router, host, pod. overlay.ts adds the tunnel.
import { onTestFinished } from 'vitest'
import { ownNamespace } from '../host/own-namespace.ts'
import { enableForwarding, type RunningDaemon } from '../lab/daemon-under-test.ts'
import { type Family, GATEWAY, IPV4, IPV6, POD, ROUTER, SITES } from './addresses.ts'
import type { HostTraits } from './hosts.ts'
import { ipBatch, setNetSysctl, setOffloads, unprivilegedNamespace } from './namespaces.ts'
import { plainRouter, type Router } from './routers.ts'

const SINGLE_FRAMES =
  'tx off tso off tx-udp-segmentation off tx-udp_tnl-segmentation off tx-udp_tnl-csum-segmentation off'

export interface Site {
  readonly number: number
  /** Names of namespaces. */
  readonly host: string
  readonly pod: string
  /** The command that enters the host's user namespace; empty without one. */
  readonly enter: readonly string[]
  /** Absent with the kernel's VXLAN. */
  daemon?: RunningDaemon
  stateDirectory?: string
}

export class Network {
  readonly families: readonly Family[]
  /** The family of the traffic. */
  readonly family: Family
  readonly router: Router
  readonly client: Site
  readonly server: Site
  readonly #timers: NodeJS.Timeout[] = []
  #lastPort = 5000
  #isClosed = false

  private constructor(families: readonly Family[], router: Router, client: Site) {
    this.families = families
    this.family = families.at(-1)!
    this.router = router
    this.client = client
    this.server = { number: 2, host: ownNamespace(), pod: ownNamespace(), enter: [] }
    for (const site of this.sites) this.#connect(site)
    onTestFinished(() => this.close())
  }

  /** Call inside a test. */
  static async create(traits: HostTraits, router?: Router): Promise<Network> {
    const families = traits.hasIpv6 ? [IPV4, IPV6] : [IPV4]
    const { namespace, enter } = traits.userWmemMax
      ? await unprivilegedNamespace()
      : { namespace: ownNamespace(), enter: [] }
    const client = { number: 1, host: namespace, pod: ownNamespace(), enter }
    return new Network(families, router ?? plainRouter(families), client)
  }

  get sites(): Site[] {
    return [this.client, this.server]
  }

  /** The address of the server's pod. */
  get target(): string {
    return this.family.overlay(this.server.number, POD)
  }

  unusedPort(): number {
    this.#lastPort += 1
    return this.#lastPort
  }

  /** Makes the links carry single frames with complete checksums, and the hosts receive with GRO. */
  imitateWires(): void {
    for (const { number, host } of this.sites) {
      setOffloads(host, 'eth0', `${SINGLE_FRAMES} gro on`)
      setOffloads(this.router.namespace, `port${number}`, SINGLE_FRAMES)
    }
  }

  /** Repeats an action until the network is closed. */
  repeat(intervalMs: number, action: () => void): void {
    const timer = setInterval(action, intervalMs)
    this.#timers.push(timer)
    // After a failure the timer must end before the sockets that it uses.
    onTestFinished(() => clearInterval(timer))
  }

  /** Ends the repeated actions, and frees the router for another network. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    for (const timer of this.#timers) clearInterval(timer)
    ipBatch(
      this.router.namespace,
      SITES.map((site) => `link delete port${site}`),
    )
  }

  #connect({ number, host, pod }: Site): void {
    const { families, router } = this
    const { mtu } = this.family
    enableForwarding(host)
    setNetSysctl(pod, 'ipv4/ping_group_range', '0 0')
    if (families.includes(IPV6)) {
      for (const namespace of [host, pod]) setNetSysctl(namespace, 'ipv6/conf/default/accept_dad', '0')
    }
    // The MAC is fixed, because a shared router remembers it.
    ipBatch(router.namespace, [
      `link add port${number} up type veth peer name eth0 address 02:00:00:00:00:0${number} netns ${host}`,
      ...router.attach(number),
    ])
    ipBatch(host, [
      'link set eth0 up',
      `link add cni0 up mtu ${mtu} type veth peer name eth0 mtu ${mtu} netns ${pod}`,
      ...families.flatMap(({ underlay, overlay, prefixLength }) => [
        `address add ${underlay(number, number)}/${prefixLength} dev eth0`,
        `address add ${overlay(number, GATEWAY)}/${prefixLength} dev cni0`,
        `route add default via ${underlay(number, ROUTER)}`,
      ]),
    ])
    ipBatch(pod, [
      'link set eth0 up',
      ...families.flatMap(({ overlay, prefixLength }) => [
        `address add ${overlay(number, POD)}/${prefixLength} dev eth0`,
        `route add default via ${overlay(number, GATEWAY)} congctl cubic`,
      ]),
    ])
  }
}
