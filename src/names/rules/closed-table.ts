// What the table of the name service holds while no service diverts queries: it rejects those with the suffix, so that none
// reaches an outside server. It has the name of the service's table, so a service of any version replaces it in one step.
import { rmSync } from 'node:fs'
import { holdsAlready, writeFileAtomically } from '../../base/atomic-file.ts'
import { CONTAINER_BRIDGES } from '../../host/firewall/access/access-rules.ts'
import { loadRuleset, replaceTable } from '../../host/firewall/nftables.ts'
import { NAMES_TABLE } from '../../host/firewall/verdict/name-service.ts'
import { DNS_PORT } from '../dns-transport.ts'
import { NAMES_DIRECTORY } from '../name-files.ts'
import { suffixChains } from './suffix-search.ts'
import { hook, tableBody } from './table-parts.ts'

/** The script flannelette-unit loads this file early in each boot. */
export const BOOT_RULES_FILE = `${NAMES_DIRECTORY}/boot-nft`

/**
 * Returns the input for `nft -f`.
 * @param coversLocalResolvers false lets a query reach a resolver on this host, which may pass it on to a running service
 */
export function closedTable(coversLocalResolvers: boolean): string {
  const refusal = (match = '') => `th dport ${DNS_PORT} ${match} goto refuse-query`
  // Such a resolver may leave its client waiting when it cannot pass a query on.
  const input = [hook('filter', 'input', -10), ...CONTAINER_BRIDGES.map((bridge) => refusal(`iifname "${bridge}"`))]
  const chains = {
    ...suffixChains(),
    ...(coversLocalResolvers ? { input } : {}),
    forward: [hook('filter', 'forward', -10), refusal()],
    output: [hook('filter', 'output', -10), refusal(coversLocalResolvers ? '' : 'oif != lo')],
  }
  return replaceTable('inet', NAMES_TABLE, tableBody([], chains))
}

/**
 * Stores the table for the next boot. A service that uses iptables gets it at once, if nft and the kernel can do that much.
 * @throws Error if the file cannot be written
 */
export async function keepQueriesOnHost(diverts: boolean): Promise<void> {
  const text = closedTable(diverts)
  try {
    if (!diverts) await loadRuleset(text)
  } catch {
    // The service reports what the host lacks, and the boot must not fail for it.
    return rmSync(BOOT_RULES_FILE, { force: true })
  }
  if (!holdsAlready(BOOT_RULES_FILE, text)) writeFileAtomically(BOOT_RULES_FILE, text, { mode: 0o644, durable: true })
}
