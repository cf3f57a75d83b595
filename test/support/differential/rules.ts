// Loads the nftables rules of the differential test into a namespace.
import { loadRuleset, replaceTable } from '../../../src/host/firewall/nftables.ts'

/** Makes a chain for each line, which has the type, the hook and the rules. `sets` declares the sets that they use. */
export function loadRules(namespace: string, lines: readonly string[], sets: readonly string[] = []): Promise<void> {
  const chains = lines.map((line, index) => `chain chain${index} {\ntype ${line}\n}`)
  return loadRuleset(replaceTable('inet', 'path', [...sets, ...chains].join('\n')), { namespace })
}

/** Replaces the rules of the first chain in one step. The sets keep their elements. */
export function replaceRule(namespace: string, rule: string): Promise<void> {
  return loadRuleset(`flush chain inet path chain0\nadd rule inet path chain0 ${rule}\n`, { namespace })
}
