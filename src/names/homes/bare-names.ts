// Keeps a bare name such as `db` in its Compose project, although the engine resolves it for the whole network.
// docs/design/names.md has the reasons.
import { familyOf } from '../../base/ip-family.ts'
import { ENGINE_NETWORK } from '../../host/container-engine.ts'
import type { Container } from '../containers.ts'
import { dnsLabel } from '../name-plan.ts'

/** The address of another project's container, which the engine may have given to a client for a bare name. */
export interface Doubt {
  readonly name: string
  readonly address: string
  /** The name of that container. */
  readonly rival: string
}

/** What protects one client. */
export interface Guard {
  /** The bare names for which the service responds in place of the engine. */
  readonly names: readonly string[]
  readonly doubts: readonly Doubt[]
  /** `NAME ADDRESS` for each address that a service of its project has had. A client such as nginx keeps using it. */
  readonly given: readonly string[]
}

/** Connections to `address` go to `target` instead; `null` refuses them. */
export interface Detour {
  readonly address: string
  readonly target: string | null
}

export const NO_GUARD: Guard = { names: [], doubts: [], given: [] }

function namesOn(network: string, { name, attachments }: Container): string[] {
  const attachment = attachments.find((each) => each.network === network)
  return attachment === undefined ? [] : [name, ...attachment.aliases].flatMap((each) => dnsLabel(each) ?? [])
}

function allNamesOf(container: Container): string[] {
  return container.attachments.flatMap(({ network }) => namesOn(network, container))
}

/** A name that the user has not chosen for the whole network. */
function isPrivate(name: string, { service, name: containerName }: Container): boolean {
  return name === service?.toLowerCase() && name !== containerName.toLowerCase()
}

export class BareNames {
  readonly #holders = new Map<string, Container[]>()
  /** By project, as in `Guard.given`. */
  readonly #given = new Map<string | null, string[]>()
  readonly #byAddress = new Map<string, Container>()
  /** The names of services, and others that several containers have. */
  readonly #common = new Set<string>()
  readonly #exists: (label: string) => boolean

  /**
   * @param containers all those of this host, on any network
   * @param exists tells whether any host has a label such as `db.shop`
   */
  constructor(containers: readonly Container[], exists: (label: string) => boolean) {
    this.#exists = exists
    for (const container of containers) {
      const { pid, project, service } = container
      for (const address of pid === 0 ? [] : container.addresses) {
        this.#byAddress.set(address, container)
        const given = this.#given.get(project) ?? []
        if (service !== null) this.#given.set(project, [...given, `${service.toLowerCase()} ${address}`])
      }
      for (const name of new Set(allNamesOf(container))) {
        const holders = this.#holders.get(name) ?? []
        this.#holders.set(name, holders)
        holders.push(container)
        const isOfService = name === container.service?.toLowerCase()
        if (isOfService || holders.length > 1) this.#common.add(name)
      }
    }
  }

  /**
   * Returns the guard that a running client needs.
   * @param exposed the names for which it may have asked the engine while another project's container had them
   */
  guardOf(client: Container, previous: Guard, exposed: readonly string[]): Guard {
    if (client.project === null) return NO_GUARD
    // The other project's containers may come back faster than a rule.
    const kept = previous.names.filter((name) => this.#isOwn(name, client))
    const contested = [...this.#common, ...client.siblings].filter((name) => this.#isContested(name, client))
    const names = [...new Set([...kept, ...contested])]
    const lasting = previous.doubts.filter(({ name, address }) => {
      const holder = this.#byAddress.get(address)
      return holder === undefined || this.#rivalsOf(name, client).includes(holder)
    })
    const given = new Set([...previous.given, ...(this.#given.get(client.project) ?? [])])
    const possible = names.flatMap((name) => this.#doubtsOf(name, client))
    const inherited = possible.filter(({ name, address }) => given.has(`${name} ${address}`))
    const doubts = [...lasting, ...inherited, ...exposed.flatMap((name) => this.#doubtsOf(name, client))]
    const distinct = [...new Map(doubts.map((doubt) => [doubt.address, doubt])).values()]
    return { names: names.sort(), doubts: distinct, given: [...given] }
  }

  /** A client that may mean either container is refused, and gets the right one when it looks the name up again. */
  detoursOf(client: Container, { doubts }: Guard): Detour[] {
    return doubts.map(({ name, address, rival }) => {
      const isMeant = client.mentions(name) && (rival === name || !client.mentions(rival))
      const own = this.resolve(name, client).flatMap(({ addresses }) => addresses)
      return { address, target: (isMeant && own.find((each) => familyOf(each) === familyOf(address))) || null }
    })
  }

  /** Returns the running containers that a guarded name means to a client, each with its addresses on a common network. */
  resolve(name: string, client: Container): { readonly pid: number; readonly addresses: readonly string[] }[] {
    const isOwn = this.#isOwn(name, client)
    const networks = client.attachments.map(({ network }) => network)
    return (this.#holders.get(name) ?? []).flatMap((holder) => {
      const isOfOurs = holder.project === client.project
      const admits = (network: string) => isOfOurs || network !== ENGINE_NETWORK || !(isOwn || isPrivate(name, holder))
      const common = holder.attachments.find(
        ({ network }) => networks.includes(network) && admits(network) && namesOn(network, holder).includes(name),
      )
      return holder.pid === 0 || common === undefined ? [] : { pid: holder.pid, addresses: common.addresses }
    })
  }

  #isOwn(name: string, { project, siblings }: Container): boolean {
    const isHere = this.#holders.get(name)?.some((holder) => holder.project === project)
    return isHere || siblings.includes(name) || this.#exists(`${name}.${project!.toLowerCase()}`)
  }

  #rivalsOf(name: string, { project }: Container): Container[] {
    const others = (this.#holders.get(name) ?? []).filter((holder) => holder.project !== project)
    return others.filter((holder) => namesOn(ENGINE_NETWORK, holder).includes(name))
  }

  #isContested(name: string, client: Container): boolean {
    const rivals = this.#rivalsOf(name, client)
    return rivals.some((rival) => isPrivate(name, rival)) || (rivals.length > 0 && this.#isOwn(name, client))
  }

  /** A proxy reaches other projects by the names or addresses of their containers, and a server rarely calls itself. */
  #doubtsOf(name: string, client: Container): Doubt[] {
    if (!this.#isOwn(name, client) || allNamesOf(client).includes(name)) return []
    return this.#rivalsOf(name, client).flatMap(({ name: spelled, addresses, pid }) => {
      const rival = spelled.toLowerCase()
      const isOnPurpose = addresses.some(client.mentions) || (client.mentions(rival) && !client.mentions(name))
      return pid === 0 || isOnPurpose ? [] : addresses.map((address) => ({ name, address, rival }))
    })
  }
}
