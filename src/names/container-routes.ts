// Routes the pod network and the stable addresses through the network flannelette, in each container that has a second network.
// The engine may have given that one the default route, and Docker drops what passes from one of its bridges to another.
import { formatPrefix } from '../../dataplane/index.ts'
import { familyOf } from '../base/ip-family.ts'
import { attempt } from '../host/command.ts'
import type { Container } from './containers.ts'
import { STABLE_RANGES } from './stable-range.ts'

export class ContainerRoutes {
  readonly #network: string
  /** The processes whose namespaces have the routes, each with its addresses. */
  #routed: ReadonlySet<string> = new Set()

  constructor(network: string) {
    this.#network = network
  }

  /** A route that exists stays as it is. The routes end with the container's device. Never rejects. */
  async add(containers: readonly Container[]): Promise<void> {
    const family = familyOf(this.#network.split('/')[0]!)
    const keyOf = ({ pid, addresses }: Container) => `${pid} ${addresses.join()}`
    const needing = containers.filter(({ pid, hasOtherNetwork }) => pid !== 0 && hasOtherNetwork)
    for (const container of needing.filter((each) => !this.#routed.has(keyOf(each)))) {
      const gateway = container.gateways.find((address) => familyOf(address) === family)
      if (gateway === undefined) continue
      const prefixes = [this.#network, formatPrefix(STABLE_RANGES[family])]
      const input = prefixes.map((prefix) => `route add ${prefix} via ${gateway}\n`).join('')
      // The container may have ended.
      await attempt(['ip', '-force', '-batch', '-'], { input, namespace: `/proc/${container.pid}/ns/net` }).catch(
        () => {},
      )
    }
    this.#routed = new Set(needing.map(keyOf))
  }
}
