// Checks of the members of the store of `init`: their health, their versions, and what their etcd cannot enforce.
import { membersInWords, type StoreHealth, type StoreProblem } from '../../../model/status/store-health.ts'
import { type Finding, note, ok } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'

export function storeMembers({ storeHealth }: Facts): Finding[] {
  if (!storeHealth) return []
  const { members } = storeHealth
  const problems = findingsAbout('members', storeHealth)
  return [...problems, alwaysShown(`members of the store: ${membersInWords(members)}`)]
}

export function storeVersions({ storeHealth }: Facts): Finding[] {
  if (!storeHealth?.members.some(({ version }) => version !== null)) return []
  const findings = findingsAbout('versions', storeHealth)
  // Debian's stable releases have no fixed package, so a warning would fail `--strict` on every host.
  if (storeHealth.limitation !== null) findings.push(alwaysShown(storeHealth.limitation))
  return findings.length > 0 ? findings : [ok('the members that answer run one minor version of etcd')]
}

function findingsAbout(subject: StoreProblem['about'], { problems }: StoreHealth): Finding[] {
  return problems
    .filter(({ about }) => about === subject)
    .map(({ severity, message, remedy }) => ({ severity, message, remedy }))
}

function alwaysShown(message: string): Finding {
  return { ...note(message), isAlwaysShown: true }
}
