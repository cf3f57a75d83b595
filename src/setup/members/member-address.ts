// The address of this host's member of the store: reads the situation for address-cases.ts, and carries out its action. Two
// files in the store's directory outlast a reboot. `interface` names the member's interface if that is not the node's, and
// `primary-address` has the address from which the member has failed over.

import { isIP } from 'node:net'
import { formatAddress } from '../../../dataplane/index.ts'
import type { Clock } from '../../base/clock.ts'
import { readOwnFileIfPresent, removeOwnFile } from '../../base/own-file.ts'
import type { RunOptions } from '../../config/options.ts'
import { type MemberSituation, MOVE_DELAY_MS, memberAction } from '../../host/underlay/address-cases.ts'
import type { LastUnderlay } from '../../host/underlay/attachment.ts'
import type { UnderlayInterface } from '../../host/underlay/choice.ts'
import { interfaceWith } from '../../host/underlay/own-address.ts'
import { selectUnderlay } from '../../host/underlay/select.ts'
import { setupError } from '../changes/record.ts'
import { writePrivateFile } from '../etcd/layout.ts'
import { readLastUnderlay, selectNodeUnderlay } from '../node/underlay.ts'

type Family = 'ipv4' | 'ipv6'

export class MemberAddress {
  readonly #clock: Clock
  readonly #interfaceFile: string
  readonly #primaryFile: string
  /** Since when the address is missing; `null` while it is present. A start does not wait for it, as that of a node. */
  #lostAtMs: number | null = -Infinity

  constructor(directory: string, clock: Clock) {
    this.#clock = clock
    this.#interfaceFile = `${directory}/interface`
    this.#primaryFile = `${directory}/primary-address`
  }

  /** Resolves with the address that the member should have. @throws FlanneletteError while its link is down */
  async wanted(present: string, options: RunOptions): Promise<string> {
    if (isIP(present) === 0) return present // a name is the operator's to keep right
    const family = isIP(present) === 4 ? 'ipv4' : 'ipv6'
    const holder = interfaceWith(present)
    const primary = readLine(this.#primaryFile)
    const ownInterface = readLine(this.#interfaceFile)
    const node = readLastUnderlay(options)
    const nodeInterface = primaryInterfaceOf(node)
    const action = memberAction({
      address: this.#observeAddress(holder !== undefined),
      primary: stateOfPrimary(primary),
      isNodeOnPrimary: nodeInterface !== undefined,
      hasOwnInterface: ownInterface !== null,
      hasPublicIp: options.publicIp !== undefined,
    })
    switch (action) {
      case 'keep':
        if (holder !== undefined && nodeInterface !== undefined) this.#recordInterfaces(holder, nodeInterface)
        else if (primary === null && ownInterface === null) this.#adoptFailover(present, node)
        return present
      case 'fail-back':
        if (primary === present) removeOwnFile(this.#primaryFile)
        return primary!
      case 'own-interface':
        return this.#addressOf(ownInterface!, family)
      case 'public-ip':
        removeOwnFile(this.#primaryFile)
        return formatAddress(options.publicIp!)
      case 'follow-node':
        return this.#followNode(present, await selectNodeUnderlay(options, family))
    }
  }

  /** Returns a text that changes when the member's address, or the one from which it has failed over, comes or goes. */
  state(present: string): string {
    const addresses = [present, readLine(this.#primaryFile)]
    return JSON.stringify(addresses.map((address) => address && [address, interfaceWith(address)]))
  }

  #observeAddress(isPresent: boolean): MemberSituation['address'] {
    if (isPresent) {
      this.#lostAtMs = null
      return 'present'
    }
    this.#lostAtMs ??= this.#clock.bootMs()
    return this.#clock.bootMs() - this.#lostAtMs < MOVE_DELAY_MS ? 'just-lost' : 'lost'
  }

  /** Member and node both have a lasting address, so no failover is under way. */
  #recordInterfaces(ofMember: string, ofNode: string): void {
    removeOwnFile(this.#primaryFile)
    if (ofMember === ofNode) removeOwnFile(this.#interfaceFile)
    else if (ofMember !== readLine(this.#interfaceFile)) writePrivateFile(this.#interfaceFile, `${ofMember}\n`)
  }

  /** A repeated `init` also moves the member to the backup uplink of its node. */
  #adoptFailover(present: string, node: LastUnderlay | undefined): void {
    if (node?.attachment?.primary === undefined || formatAddress(node.address) !== present) return
    writePrivateFile(this.#primaryFile, `${formatAddress(node.attachment.primary.address)}\n`)
  }

  /** The record of a failover is written before the move and removed after the return, because either may fail. */
  #followNode(present: string, { addresses, attachment }: UnderlayInterface): string {
    const address = formatAddress(addresses[0])
    const isFailover = attachment?.primary !== undefined
    if (isFailover && readLine(this.#primaryFile) === null) writePrivateFile(this.#primaryFile, `${present}\n`)
    if (!isFailover && address === present) removeOwnFile(this.#primaryFile)
    return address
  }

  async #addressOf(name: string, families: Family): Promise<string> {
    const request = { families, podPrefixes: [], previous: [] }
    const underlay = await selectUnderlay({ ifaces: [name], ifaceRegexes: [] }, request).catch((cause: Error) => {
      const remedy = `Bring ${name} up. To move the store to the node's interface instead, remove ${this.#interfaceFile}.`
      throw setupError(cause.message, remedy)
    })
    return formatAddress(underlay.addresses[0])
  }
}

/** Returns `undefined` while the node has yet to start, to follow a new address, or to fail back. */
function primaryInterfaceOf(last: LastUnderlay | undefined): string | undefined {
  if (last === undefined || last.attachment?.primary !== undefined) return undefined
  return interfaceWith(formatAddress(last.address))
}

function stateOfPrimary(address: string | null): MemberSituation['primary'] {
  if (address === null) return 'none'
  return interfaceWith(address) === undefined ? 'lost' : 'present'
}

function readLine(path: string): string | null {
  return readOwnFileIfPresent(path)?.trim() ?? null
}
