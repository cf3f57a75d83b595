// The check of what the kernel lacks, from a probe and from the conditions of a running daemon.
import { withRemedy } from '../../../base/errors.ts'
import { featureRemedy, KERNEL_FEATURES, type KernelFeatureName, lackInWords } from '../../../host/kernel-features.ts'
import type { KernelProbe } from '../../../host/kernel-probe.ts'
import { error, type Finding, note, ok, warning } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'

/** A node forwards without them, so their lack is a note that says what is lost. */
const UNNEEDED: readonly KernelFeatureName[] = ['ipv6', 'policy-routing', 'filter', 'ipv6-filter']

/** The daemon uses another program in place of one that needs them. */
const OF_PROGRAMS: readonly KernelFeatureName[] = ['nftables', 'nft-nat', 'nft-compat', 'legacy-tables']

export function kernelFeatures(facts: Facts): Finding[] {
  const { kernel, view } = facts
  if (kernel == null) return []
  const conditions = view.alive ? (view.status?.conditions ?? []) : []
  const reported = conditions
    .filter(({ code, subject }) => code === 'kernel-feature-missing' && Object.hasOwn(KERNEL_FEATURES, subject))
    .map(({ subject }) => subject as KernelFeatureName)
  const found = [...new Set([...kernel.lacking, ...reported])].map((name) => evaluateLack(name, kernel, facts))
  if (kernel.whyUntried !== null) {
    return [...found, note(`rules and devices were not tried in a network namespace: ${kernel.whyUntried}`)]
  }
  if (found.length > 0) return found
  const programs = kernel.writers.map(({ program }) => program).join(' and ')
  return [ok(`the kernel accepts bridges and veth devices${programs === '' ? '' : `, and the rules of ${programs}`}`)]
}

function evaluateLack(name: KernelFeatureName, { writers }: KernelProbe, { start, view }: Facts): Finding {
  const message = lackInWords(name)
  const remedy = featureRemedy(name)
  if (name === 'ipv6' && start?.network?.families.includes('ipv6')) {
    return error(
      message,
      withRemedy('remove ipv6.disable=1 from the command line of the kernel, if it is there', remedy),
    )
  }
  if (UNNEEDED.includes(name)) return note(message, remedy)
  // A running daemon may have chosen before a module came or went; its status names its programs.
  if (!OF_PROGRAMS.includes(name) || writers.length === 0 || view.alive) return warning(message, remedy)
  const uses = writers.map(({ program, sets }) => `its ${sets.join(' and ')} rules with ${program}`)
  return warning(`${message}; the daemon will write ${uses.join(', and ')}`, remedy)
}
