// Reads all firewall rules of a host: nf_tables and the legacy tables of both families, which the kernel applies side by
// side whichever variant `iptables` is. Reading creates no table.
import { existsSync, readFileSync } from 'node:fs'
import { nftGeneration } from '../../../../dataplane/internal.ts'
import { inOneLine } from '../../../base/errors.ts'
import { IP_FAMILIES, type IpFamily } from '../../../base/ip-family.ts'
import { attempt, type InNamespace, isInstalled, run } from '../../command.ts'
import { type LinkInfo, showJson } from '../../ip.ts'
import { isNetworkAdmin, isNetworkOfSystemd } from '../../process.ts'
import { Iptables, type IptablesVersion } from '../iptables.ts'
import { lacksNfTables, programFailure, runProgram } from '../program-failure.ts'
import { NETFILTER_NAMES } from '../rules.ts'
import { iptablesChains, parseIptablesSave, type SavedChain } from './iptables-save.ts'
import { withNameServiceKnown } from './name-service.ts'
import { nftChains } from './nft-listing.ts'
import type { BaseChain, HostRuleset } from './ruleset.ts'
import { readSavedRules } from './saved-chains.ts'

const LIST_AS_JSON = ['nft', '--json', 'list', 'ruleset']

/** Never rejects: what cannot be read is listed in `unread`. */
export async function readRuleset(where: InNamespace = {}): Promise<HostRuleset> {
  const unread: HostRuleset['unread'][number][] = []
  const failed = (error: Error, families: readonly IpFamily[] = IP_FAMILIES) => {
    unread.push(...families.map((family) => ({ family, why: inOneLine(error) })))
    return []
  }
  const lists = await Promise.all([
    // Without nft, iptables-save still lists the part of nf_tables that iptables wrote.
    readNfTables(where).catch(async (error) => [
      ...failed(error),
      ...(await saveNfTables(IP_FAMILIES, where)).flatMap(iptablesChains),
    ]),
    ...IP_FAMILIES.map((family) => readLegacy(family, where).catch((error) => failed(error, [family]))),
  ])
  const hasUnits = isNetworkOfSystemd(where.namespace)
  const chains = withNameServiceKnown(lists.flat()).map((chain) => {
    const saved = hasUnits ? readSavedRules(chain.name) : undefined
    return saved === undefined ? chain : { ...chain, saved }
  })
  const filtersBridges = chains.some(({ hook }) => hook.startsWith('bridge-'))
  const bridges = filtersBridges
    ? await showJson<LinkInfo>('ip', ['link', 'show', 'type', 'bridge'], where).catch(failed)
    : []
  return { chains, bridges: bridges.map(({ ifname }) => ifname), unread }
}

async function readNfTables(where: InNamespace): Promise<BaseChain[]> {
  // Without nft the kernel is asked whether it has nf_tables at all. It answers only an administrator.
  const mayAsk = !isInstalled('nft') && where.namespace === undefined && isNetworkAdmin()
  if (mayAsk && (await nftGeneration()) === null) return []
  let argv = ['nft', '--handle', '--stateless', '--terse', 'list', 'ruleset']
  let result = await attempt(argv, where)
  // An old nft lacks this option, which only leaves out the elements of sets.
  if (/unrecognized option .--terse/.test(result.stderr)) {
    argv = argv.filter((word) => word !== '--terse')
    result = await attempt(argv, where)
  }
  if (lacksNfTables(result.stderr)) return []
  // nft exits with 0 after it has left out an expression that it does not know.
  if (result.exitCode !== 0 || /\bError: /.test(result.stderr)) throw programFailure(argv, result)
  const text = result.stdout
  if (!text.includes(' hook ')) return []
  const hasIptables = (family: IpFamily) =>
    new RegExp(`^table ${NETFILTER_NAMES[family]} (filter|nat|mangle|raw|security) `, 'm').test(text)
  const [json, saved] = await Promise.all([
    runProgram(LIST_AS_JSON, where),
    saveNfTables(IP_FAMILIES.filter(hasIptables), where),
  ])
  try {
    return nftChains({ json, text }, saved.flat())
  } catch {
    throw programFailure(LIST_AS_JSON, { exitCode: 0, stdout: json, stderr: 'its output is not a complete ruleset' })
  }
}

/** Without iptables-save, nft still lists these rules, and their extensions are unknown matches. */
function saveNfTables(families: readonly IpFamily[], where: InNamespace): Promise<SavedChain[][]> {
  return Promise.all(families.map((family) => save(family, 'nft', where).catch(() => [])))
}

async function readLegacy(family: IpFamily, where: InNamespace): Promise<BaseChain[]> {
  const names = `/proc/thread-self/net/${NETFILTER_NAMES[family]}_tables_names`
  if (!existsSync(names)) return []
  const tables = where.namespace === undefined ? readFileSync(names, 'latin1') : await run(['cat', names], where)
  if (tables === '') return []
  const saved = await save(family, 'legacy', where)
  if (saved.length > 0) return iptablesChains(saved)
  const stderr = 'it lists no table, although the kernel has legacy tables'
  throw programFailure([`${NETFILTER_NAMES[family]}tables-legacy-save`], { exitCode: 0, stdout: '', stderr })
}

/** Runs `iptables-save` if that is the wanted variant, else `iptables-nft-save` or `iptables-legacy-save`. */
async function save(family: IpFamily, variant: IptablesVersion['variant'], where: InNamespace): Promise<SavedChain[]> {
  const plain = new Iptables(family, {})
  const program = (await plain.variant().catch(() => null)) === variant ? plain.program : `${plain.program}-${variant}`
  return parseIptablesSave(await runProgram([`${program}-save`], where), program, family)
}
