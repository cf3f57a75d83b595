// Reads the firewall rules of a host: nf_tables and the legacy tables of both families, which the kernel applies side by
// side whichever variant `iptables` is. Reading creates no table.

import { nftGeneration } from '../../../../dataplane/internal.ts'
import { inOneLine } from '../../../base/errors.ts'
import { IP_FAMILIES, type IpFamily } from '../../../base/ip-family.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import { type InNamespace, isInstalled } from '../../command.ts'
import { type LinkInfo, showJson } from '../../ip.ts'
import { nativeCode } from '../../native-code.ts'
import { isNetworkAdmin, isNetworkOfSystemd } from '../../process.ts'
import { iptablesChains } from './iptables-save.ts'
import { type Reading, saveLegacyTables, saveNfTables } from './list-iptables.ts'
import { readNfTables } from './list-nf-tables.ts'
import { withNameServiceKnown } from './name-service.ts'
import type { BaseChain, HostRuleset } from './ruleset.ts'
import { readSavedRules } from './saved-chains.ts'

/** Reads every rule. Never rejects: what cannot be read is listed in `unread`. */
export function readRuleset(where: InNamespace = {}): Promise<HostRuleset> {
  return read(where, false)
}

/**
 * Reads the rules for a service, whose memory must not depend on the rules of other programs. Of a large table it reads only a
 * part, and a verdict that depends on the rest is `unknown` or `unread`. Never rejects.
 */
export function readBoundedRuleset(): Promise<HostRuleset> {
  return read({}, true)
}

async function read(where: InNamespace, isBounded: boolean): Promise<HostRuleset> {
  const unread: HostRuleset['unread'][number][] = []
  const failed = (error: Error, families: readonly IpFamily[] = IP_FAMILIES) => {
    unread.push(...families.map((family) => ({ family, why: inOneLine(error) })))
    return []
  }
  const onTooLarge = (table: string) => failed(new Error(`the table ${table} is too large for a service to list`))
  const reading = { where, isBounded, onTooLarge }
  const lists = await Promise.all([
    // Without nft, iptables-save still lists the part of nf_tables that iptables wrote.
    readExistingNfTables(reading).catch(async (error) => [
      ...failed(error),
      ...(await saveNfTables(IP_FAMILIES, where)).flatMap(iptablesChains),
    ]),
    ...IP_FAMILIES.map((family) =>
      saveLegacyTables(family, reading).then(iptablesChains, (error) => failed(error, [family])),
    ),
  ])
  // A saved file may be as large as the running rules.
  const readsFiles = !isBounded && isNetworkOfSystemd(where.namespace)
  const chains = withNameServiceKnown(lists.flat()).map((chain) => {
    const saved = readsFiles ? readSavedRules(chain.name) : undefined
    return saved === undefined ? chain : { ...chain, saved }
  })
  const filtersBridges = chains.some(({ hook }) => hook.startsWith('bridge-'))
  const bridges = filtersBridges
    ? await showJson<LinkInfo>('ip', ['link', 'show', 'type', 'bridge'], where).catch(failed)
    : []
  return { chains, bridges: bridges.map(({ ifname }) => ifname), unread }
}

async function readExistingNfTables(reading: Reading): Promise<BaseChain[]> {
  if (reading.where.namespace !== undefined) return readNfTables(reading)
  const generation = await nativeCode.use(nftGeneration).catch(() => null)
  // Without nft, the kernel's silence shows that it has no nf_tables. It answers only an administrator.
  if (generation === null && !isInstalled('nft') && isNetworkAdmin()) return []
  return generation === null || reading.isBounded ? readNfTables(reading) : ownListing.at(generation)
}

/** The complete listing of nf_tables in the namespace of this process. */
class OwnListing {
  #list = (_generation: number) => readNfTables({ where: {}, isBounded: false, onTooLarge() {} })

  /** For a tool that asks for the rules again and again: from now on they are listed only after the kernel reports a change. */
  share(): void {
    this.#list = memoizeLast(this.#list)
  }

  at(generation: number): Promise<BaseChain[]> {
    return this.#list(generation)
  }
}

export const ownListing = new OwnListing()
