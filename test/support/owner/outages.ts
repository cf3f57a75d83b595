// The check that no outage is silent, however long the owner waits between two steps.
import { expect } from 'vitest'
import type { OwnedHost } from './owned-host.ts'
import type { OwnedNetwork } from './owned-network.ts'

const SILENT_OUTAGE_MS = 60_000
const POLL_MS = 1000
/** Mixed versions of etcd and packets that were dropped earlier cause warnings. They do not count as the report of an outage. */
const UNRELATED_CHECKS = ['store-versions', 'offenders', 'drops']

type Finding = Readonly<Record<'check' | 'severity' | 'message' | 'remedy', string>>

export interface Diagnosis {
  readonly exitCode: number | null
  /** Each warning and error with its remedy. */
  readonly text: string
}

/** @param doesPause is called before each step of the owner */
export function checkBetweenSteps(network: OwnedNetwork, doesPause: () => boolean): void {
  for (const host of network.hosts) {
    host.beforeStep = async () => {
      if (doesPause()) await checkNoSilentOutage(network)
    }
  }
}

/** Of two running nodes that do not reach each other, at least one must fail `doctor --peers --strict`. */
export async function checkNoSilentOutage(network: OwnedNetwork): Promise<void> {
  const { nodes } = network
  const failing = new Set<OwnedHost>()
  for (const [index, one] of nodes.entries()) {
    for (const other of nodes.slice(index + 1)) {
      const endMs = performance.now() + SILENT_OUTAGE_MS
      while (!failing.has(one) && !failing.has(other) && (await areSeparated(one, other))) {
        const message = `the hosts ${one.number} and ${other.number} do not reach each other, and doctor passes on both`
        expect(performance.now(), message).toBeLessThan(endMs)
        if ((await diagnose(other)).exitCode === 1) failing.add(other)
        else if ((await diagnose(one)).exitCode === 1) failing.add(one)
      }
    }
  }
}

async function areSeparated(one: OwnedHost, other: OwnedHost): Promise<boolean> {
  const [from, to] = await Promise.all([one.status(), other.status()])
  if (!from?.node || !to?.node) return false
  return !(await one.reaches(to.node.overlayAddress))
}

export async function diagnose(host: OwnedHost): Promise<Diagnosis> {
  const { exitCode, stdout } = await host.machine.command('doctor --peers --strict -o json')
  const findings: Finding[] = JSON.parse(stdout).findings
  const problems = findings.filter(({ severity }) => severity === 'error' || severity === 'warning')
  const relevant = problems.filter(({ check }) => !UNRELATED_CHECKS.includes(check))
  return {
    exitCode: problems.length > 0 && relevant.length === 0 ? 0 : exitCode,
    text: relevant.map(({ message, remedy }) => `${message}; ${remedy}`).join('\n'),
  }
}

/** Without this check, a doctor that always fails would satisfy `checkNoSilentOutage`. */
export async function checkDoctorPasses(network: OwnedNetwork): Promise<void> {
  for (const host of network.nodes) {
    await expect.poll(() => diagnose(host), { timeout: 120_000, interval: POLL_MS }).toEqual({ exitCode: 0, text: '' })
  }
}
