// Finds the program that can write some rules on this host. Only a trial shows what the kernel accepts.
import type { IpFamily } from '../../base/ip-family.ts'
import { type InNamespace, isInstalled, MissingProgramError } from '../command.ts'
import { type Alternative, Iptables, type IptablesVariant } from './iptables.ts'
import { KernelRefusal } from './program-failure.ts'
import type { FirewallMode } from './rules.ts'

export interface IptablesProgram {
  readonly alternative: Alternative
  readonly variant: IptablesVariant
}

export type FirewallProgram = 'nft' | IptablesProgram

/** An accept rule has an effect only beside the host's own rules, so `iptables` begins with the variant that the host has selected. */
const ORDERS: Readonly<Record<FirewallMode, readonly (Alternative | 'nft')[]>> = {
  nftables: ['nft', '-nft', '-legacy', ''],
  iptables: ['', '-nft', '-legacy', 'nft'],
}

/** Returns nft and each variant of iptables at most once. */
export async function installedPrograms(
  family: IpFamily,
  preferred: FirewallMode,
  where: InNamespace,
): Promise<FirewallProgram[]> {
  const programs: FirewallProgram[] = []
  const missing = new Set<IptablesVariant>(['nft', 'legacy'])
  for (const alternative of ORDERS[preferred]) {
    if (alternative === 'nft') {
      if (isInstalled('nft')) programs.push('nft')
      continue
    }
    const iptables = new Iptables(family, { alternative }, where)
    if (missing.size === 0 || !isInstalled(iptables.program)) continue
    // iptables-nft fails to print its version on a kernel without nf_tables.
    const variant = await iptables.variant().catch(() => null)
    if (variant !== null && missing.delete(variant)) programs.push({ alternative, variant })
  }
  return programs
}

/**
 * Tries the forms of each program in turn, and resolves with the result of the first write that succeeds. A program that fails
 * for another reason than the kernel would fail with its other forms too.
 * @throws FlanneletteError the last failure of the first program
 */
export async function firstAccepted<Program, Form, Result>(
  programs: readonly Program[],
  formsOf: (program: Program) => readonly Form[],
  write: (program: Program, form: Form) => Promise<Result>,
): Promise<Result> {
  const failures = new Map<Program, unknown>()
  for (const program of programs) {
    for (const form of formsOf(program)) {
      try {
        return await write(program, form)
      } catch (error) {
        failures.set(program, error)
        if (!(error instanceof KernelRefusal)) break
      }
    }
  }
  throw [...failures.values()][0] ?? new MissingProgramError('nft')
}
