// Keeps open connections to stable addresses alive while another program flushes all rules. conntrack remembers their
// translations, but the kernel applies these only while some chain of NAT exists. So this process holds an empty one.
import { HeldCopy, mayHoldTables } from '../../host/firewall/access/held-copy.ts'
import { loadRuleset, replaceTable } from '../../host/firewall/nftables.ts'
import { NAMES_TABLE } from '../../host/firewall/verdict/name-service.ts'
import { hook, tableBody } from './table-parts.ts'

const ORIGINAL = { family: 'inet', name: `${NAMES_TABLE}-nat` } as const

/** The copy ends with the process. Does nothing where no table may be held. @throws Error */
export async function keepNatRunning(): Promise<void> {
  if (!(await mayHoldTables())) return
  // The rule keeps conntrack running.
  const body = tableBody([], { idle: [hook('nat', 'input', 200), 'ct state new accept'] })
  await loadRuleset(replaceTable(ORIGINAL.family, ORIGINAL.name, body))
  try {
    await new HeldCopy(ORIGINAL).follow(true)
  } finally {
    await loadRuleset(replaceTable(ORIGINAL.family, ORIGINAL.name, ''))
  }
}
