// Ties the address of each named container to that container's port of the bridge. If another container gets the address while
// the service is killed or frozen, the kernel thus keeps new connections from it. docs/design/names.md has the reasons.

import { existsSync } from 'node:fs'
import { familyOf } from '../../base/ip-family.ts'
import { orNull } from '../../base/or-null.ts'
import { loadRuleset, replaceTable } from '../../host/firewall/nftables.ts'
import { NAMES_TABLE } from '../../host/firewall/verdict/name-service.ts'
import { nativeCode } from '../../host/native-code.ts'
import type { NameServerPlace, ServedName } from '../name-plan.ts'
import { HOLD_MS } from '../shared/ended-addresses.ts'
import { readBridgePorts } from './host-settings.ts'
import { hook, IS_CONNECTED, ipOf, tableBody } from './table-parts.ts'

type Lifetime = 'lasting' | 'expiring'

/** The MAC of a container's end of a link, and the index and the name of the bridge's. */
interface Port {
  readonly mac: string
  readonly index: number
  readonly name: string
}

/** Returns the lines between the braces of the table. @param ports by address; `null` if the container has just ended */
function guardTable(
  { address, networks }: NameServerPlace,
  ports: ReadonlyMap<string, Port | null>,
  lifetime: Lifetime,
): string {
  const ip = ipOf(address)
  // Docker derives the MAC from the address, and Podman uses the name of a port again.
  const [key, type] = [`${ip} daddr . ether daddr . oifname`, `type ${familyOf(address)}_addr . ether_addr . ifname`]
  const listed = (elements: readonly string[]) =>
    elements.length === 0 ? '' : ` elements = { ${elements.join(', ')} };`
  const known = [...ports].flatMap(([each, port]) => (port === null ? [] : `${each} . ${port.mac} . "${port.name}"`))
  const timeout = `timeout ${HOLD_MS / 1000}s`
  const sets = [
    `set named { type ${familyOf(address)}_addr;${lifetime === 'lasting' ? '' : ` ${timeout};`}${listed([...ports.keys()])} }`,
    `set ports { ${type};${listed(known)} }`,
    `set seen { ${type}; flags dynamic; size 65535; }`,
    `set new-ports { ${type}; flags dynamic, timeout; size 65535; ${timeout}; }`,
  ]
  return tableBody(sets, {
    // By then no host translates to the address, so the container is reachable even if the service stays away.
    newcomer: [`${key} != @seen add @seen { ${key} } add @new-ports { ${key} }`, `${key} @new-ports drop`],
    'to-port': [
      hook('filter', 'postrouting', 0),
      `${IS_CONNECTED} return`,
      `${ip} daddr @named ${ip} saddr ${networks[0]} ${key} != @ports goto newcomer`,
    ],
  })
}

export class PortGuard {
  readonly #place: NameServerPlace
  /** By process and address. */
  readonly #ports = new Map<string, Port>()
  #written: string | null = null
  /** False if the kernel has no tables for bridges, or their ports cannot be read. */
  isInForce = false

  constructor(place: NameServerPlace) {
    this.#place = place
  }

  forget(): void {
    this.#written = null
  }

  /** A host on which this has never worked does without the guard. @throws FlanneletteError otherwise */
  async write(served: readonly ServedName[], lifetime: Lifetime = 'lasting'): Promise<void> {
    try {
      const table = guardTable(this.#place, await this.#portsOf(served), lifetime)
      if (table === this.#written) return
      this.#written = table
      await loadRuleset(replaceTable('bridge', NAMES_TABLE, table))
      this.isInForce = true
    } catch (error) {
      if (!this.isInForce) return
      this.forget()
      throw error
    }
  }

  async #portsOf(served: readonly ServedName[]): Promise<Map<string, Port | null>> {
    const { linksIn, namespaceId } = await nativeCode.use(() => import('../../host/pod-links.native.ts'))
    const unclaimed = new Map(readBridgePorts(this.#place).map(({ index, name }) => [index, name]))
    const containers = new Map(served.map(({ address, pid }) => [address, pid]))
    for (const [key, { index }] of this.#ports) if (!unclaimed.has(index)) this.#ports.delete(key)
    const read = (pid: number, address: string): Port | null => {
      const links = linksIn(namespaceId(`/proc/${pid}/ns/net`))
      const link = links.find(({ addr_info }) => addr_info?.some(({ local }) => local === address))!
      const name = unclaimed.get(link.link_index!)
      return name === undefined ? null : { mac: link.address!, index: link.link_index!, name }
    }
    const byAddress = new Map<string, Port | null>()
    for (const [address, pid] of containers) {
      if (familyOf(address) !== familyOf(this.#place.address)) continue
      const key = `${pid} ${address}`
      const port = this.#ports.get(key) ?? (unclaimed.size === 0 ? null : orNull(() => read(pid, address)))
      // Without its port, a container that runs would get no connection.
      if (port !== null || !existsSync(`/proc/${pid}`)) byAddress.set(address, port)
      if (port === null) continue
      this.#ports.set(key, port)
      unclaimed.delete(port.index)
    }
    return byAddress
  }
}
