// Routes the pod network and the stable addresses through the network flannelette, in each container that has a second network.
// The engine may have given that one the default route, and the access rules keep that network out of the tunnel.
import { formatPrefix } from '../../dataplane/index.ts'
import { familyOf } from '../base/ip-family.ts'
import { STABLE_RANGES } from '../base/stable-ranges.ts'
import { attempt } from '../host/command.ts'
import type { Container } from './containers.ts'
import type { NameServerPlace } from './name-plan.ts'

export class ContainerRoutes {
  /** Those of the pod network and the stable addresses. */
  readonly #prefixes: readonly string[]
  /** The processes whose namespaces have the routes, each with its addresses. */
  #routed: ReadonlySet<string> = new Set()

  constructor({ address, networks }: NameServerPlace) {
    this.#prefixes = [...networks, formatPrefix(STABLE_RANGES[familyOf(address)])]
  }

  /** A route that exists stays as it is. The routes end with the container's device. Never rejects. */
  async add(containers: readonly Container[]): Promise<void> {
    const keyOf = ({ pid, addresses }: Container) => `${pid} ${addresses.join()}`
    const needing = containers.filter(({ pid, hasOtherNetwork }) => pid !== 0 && hasOtherNetwork)
    for (const container of needing.filter((each) => !this.#routed.has(keyOf(each)))) {
      const lines = this.#prefixes.flatMap((prefix) => {
        const gateway = container.gateways.find((address) => familyOf(address) === familyOf(prefix.split('/')[0]!))
        return gateway === undefined ? [] : `route add ${prefix} via ${gateway}\n`
      })
      const input = lines.join('')
      // The container may have ended.
      await attempt(['ip', '-force', '-batch', '-'], { input, namespace: `/proc/${container.pid}/ns/net` }).catch(
        () => {},
      )
    }
    this.#routed = new Set(needing.map(keyOf))
  }
}
