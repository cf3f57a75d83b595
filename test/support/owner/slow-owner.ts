// An owner who lets days pass between two steps, and the check that no outage is silent by then. The days are imitated: each
// running store loses the etcd leases that no connected daemon would renew.
import { setTimeout as pause } from 'node:timers/promises'
import { expect } from 'vitest'
import { LAST_HOLDERS_PREFIX } from '../../../src/model/lease/holder.ts'
import { NODE_TLS_FILES } from '../../../src/model/state/setup-record.ts'
import { STORE_DIRECTORY, storePaths } from '../../../src/setup/etcd/layout.ts'
import type { OwnedHost } from './owned-host.ts'
import type { OwnedNetwork } from './owned-network.ts'

const PATHS = storePaths(STORE_DIRECTORY)
const SUBNETS_PREFIX = '/coreos.com/network/subnets/'
/** Longer than a daemon needs to connect again, and than a round of the keeper, milliseconds. */
const GRACE_MS = 12_000
const SILENT_OUTAGE_MS = 60_000
const POLL_MS = 1000
/** Mixed versions of etcd and packets that were dropped earlier cause warnings. They do not count as the report of an outage. */
const UNRELATED_CHECKS = ['store-versions', 'offenders', 'drops']

interface ExpiringLease {
  readonly key: string
  /** Of the etcd lease, as etcdctl takes it. */
  readonly id: string
  readonly address: string
}

type Finding = Readonly<Record<'check' | 'severity' | 'message' | 'remedy', string>>

export interface Diagnosis {
  readonly exitCode: number | null
  /** Each warning and error with its remedy. */
  readonly text: string
}

/** @param doDaysPass is called before each step */
export function slowDownOwner(network: OwnedNetwork, doDaysPass: () => boolean): void {
  for (const host of network.hosts) {
    host.beforeStep = async () => {
      if (doDaysPass()) await letDaysPass(network)
    }
  }
}

export async function letDaysPass(network: OwnedNetwork): Promise<void> {
  for (const host of network.hosts) {
    if (!host.isOn) await host.ageLease()
    else if (host.read(PATHS.etcdctlVariables) !== '') await expireLeases(host, network)
  }
  await checkNoSilentOutage(network)
}

async function expireLeases(first: OwnedHost, network: OwnedNetwork): Promise<void> {
  const endMs = performance.now() + GRACE_MS
  let due = await findDueLeases(first, network)
  while (due.length > 0 && performance.now() < endMs && !(await areFinal(due, first, network))) {
    await pause(POLL_MS)
    due = await findDueLeases(first, network)
  }
  for (const { id, key } of due) {
    const printed = await etcdctl(first, `lease revoke ${id}`)
    if (printed.includes('revoked')) network.expiredSubnets.add(key.replace('-', '/'))
  }
}

/** Resolves with whether more time would change nothing: the holders are off, and the keeper has noted them. */
async function areFinal(due: readonly ExpiringLease[], first: OwnedHost, network: OwnedNetwork): Promise<boolean> {
  const notes = await etcdctl(first, `get --prefix --keys-only ${LAST_HOLDERS_PREFIX}`)
  const isRunning = (address: string) => network.hosts.some((host) => host.isOn && host.address === address)
  return due.every(({ key, address }) => notes.includes(key) && !isRunning(address))
}

async function findDueLeases(first: OwnedHost, network: OwnedNetwork): Promise<ExpiringLease[]> {
  const renewed = new Set<string>()
  for (const host of [...network.hosts, network.spare]) {
    const status = await host.status()
    const usesStore = host.read(NODE_TLS_FILES.ca) === first.read(PATHS.memberCa)
    if (status?.lease && status.store.reachable && usesStore) renewed.add(status.lease.subnet.replace('/', '-'))
  }
  // The JSON of etcdctl has IDs that no double can hold.
  const listing = await etcdctl(first, `get --prefix ${SUBNETS_PREFIX} -w fields`)
  const leases = [...listing.matchAll(/subnets\/([\d.-]+).*?PublicIP\W+([\d.]+).*?"Lease" : (\d+)/gs)]
  return leases
    .map(([, key, address, id]) => ({ key: key!, address: address!, id: BigInt(id!).toString(16) }))
    .filter(({ key, id }) => id !== '0' && !renewed.has(key))
}

/** Resolves with an empty text while the store is stopped or has no quorum. No lease expires then. */
function etcdctl(first: OwnedHost, words: string): Promise<string> {
  const command = `etcdctl --dial-timeout 5s --command-timeout 5s ${words} 2>/dev/null`
  return first.machine.sh(`. ${PATHS.etcdctlVariables}; { ss -Hltn | grep -q :2479 && ${command}; } || true`)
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
