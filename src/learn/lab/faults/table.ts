// The table of faults, and what is done with any row of it: check, inject, count, heal. Commands and their help are
// made from the rows.

import { rmSync } from 'node:fs'
import { usageError } from '../../../base/errors.ts'
import { sh, step } from '../../../base/remedy.ts'
import { awaitStatus } from '../daemon-process.ts'
import { type Fault, hostFiles } from '../lab-state.ts'
import { setSegmentation } from '../network.ts'
import { labFlag } from '../plan.ts'
import { CLOUD_FAULTS } from './cloud-faults.ts'
import { type FaultKind, type FaultRow, type FaultRows, type FaultTarget, faultName, hostsOf } from './fault.ts'
import { HOST_FAULTS } from './host-faults.ts'
import { LINK_FAULTS } from './link-faults.ts'
import { countChains, type FaultCount, HIDDEN_TABLE, loadChains, removeChains } from './rules.ts'
import { countQueueDrops, shapeLinks } from './shaping.ts'
import { STORE_FAULTS } from './store-faults.ts'

export const FAULTS: FaultRows<FaultKind> = { ...LINK_FAULTS, ...HOST_FAULTS, ...STORE_FAULTS, ...CLOUD_FAULTS }

/** Longest wait for the daemons to show a change; one that the operator has stopped never does. */
const SEEN_LIMIT_MS = 10_000

export type CountedFault = Fault & { readonly counts: readonly FaultCount[] }

function rowOf({ kind }: Fault): FaultRow {
  return FAULTS[kind]
}

function tableOf(fault: Fault): string {
  return `fault-${faultName(fault)}`
}

/** `1 % loss`, `host1 cut off`, … */
export function describeFault(fault: Fault): string {
  return rowOf(fault).describe(fault)
}

/** Returns whether daemons may lack their store or some peers because of this fault. */
export function affectsStore(fault: Fault): boolean {
  return rowOf(fault).layer === 'store'
}

/** @throws FlanneletteError `usage` if the lab cannot have the fault in addition to those that are `active` */
export function checkFault(lab: FaultTarget, fault: Fault, active: readonly Fault[]): void {
  const hosts = hostsOf(fault)
  for (const name of hosts) lab.host(name)
  if (lab.options.etcd && affectsStore(fault)) {
    throw usageError(
      `the fault "${fault.kind}" changes lease files, but this lab has etcd instead`,
      'Change the keys with etcdctl on a host of the lab, or start a lab without --etcd.',
    )
  }
  rowOf(fault).check?.(fault, lab)
  const rival = active.filter(affectsStore).find((other) => hosts.length === 0 || isOnHost(other, hosts[0]!))
  if (!affectsStore(fault) || rival === undefined) return
  const remedy = step('Remove the active fault first.', sh`flannelette lab heal ${rival.kind} ${labFlag(lab.name)}`)
  throw usageError(
    `the fault "${fault.kind}" cannot be combined with the active fault "${describeFault(rival)}"`,
    remedy,
  )
}

function isOnHost(fault: Fault, host: string): boolean {
  return hostsOf(fault).every((name) => name === host)
}

/** Adds a fault to those that are `active`. After a failure the caller heals it. */
export async function injectFault(lab: FaultTarget, fault: Fault, active: readonly Fault[]): Promise<void> {
  const row = rowOf(fault)
  if (isOnlyLinkFault(fault, active)) await setSegmentation(lab, true)
  await loadChains(tableOf(fault), row.chains?.(fault, lab) ?? [])
  if (row.shape) await reshape(lab, [...active, fault])
  await row.inject?.(fault, lab)
  await awaitSeen(lab, fault, true)
}

/** Removes a fault; the `active` ones stay. */
export async function healFault(lab: FaultTarget, fault: Fault, active: readonly Fault[]): Promise<void> {
  const row = rowOf(fault)
  await row.heal?.(fault, lab)
  if (isOnlyLinkFault(fault, active)) await setSegmentation(lab, false)
  if (row.shape) await reshape(lab, active)
  await removeChains(tableOf(fault), row.chains?.(fault, lab) ?? [])
  await awaitSeen(lab, fault, false)
}

/** Keeps the only fault of a lab in effect, and removes what names it or serves to heal it. */
export async function hideFault(lab: FaultTarget, fault: Fault): Promise<void> {
  const chains = rowOf(fault).chains?.(fault, lab) ?? []
  await loadChains(HIDDEN_TABLE, chains)
  await removeChains(tableOf(fault), chains)
  for (const host of hostsOf(fault)) rmSync(hostFiles(lab.name, host).savedLease, { force: true })
}

/** Adds to each fault the packets that it has affected. Drops of the shared queues count for `rate`, if there is one. */
export function countFaults(lab: FaultTarget, faults: readonly Fault[]): Promise<CountedFault[]> {
  const queueOwner = faults.find(({ kind }) => kind === 'rate') ?? faults.find((fault) => rowOf(fault).shape)
  const counted = faults.map(async (fault) => {
    const row = rowOf(fault)
    const counts = await Promise.all([
      countChains(tableOf(fault), row.chains?.(fault, lab) ?? []),
      row.count?.(fault, lab) ?? [],
      fault === queueOwner ? countQueueDrops(lab) : [],
    ])
    return { ...fault, counts: counts.flat() }
  })
  return Promise.all(counted)
}

/** Packets that the faults have dropped, by link or host. */
export function lossesOf(faults: readonly CountedFault[]): Map<string, number> {
  const losses = new Map<string, number>()
  for (const { where, effect, packets } of faults.flatMap(({ counts }) => counts)) {
    if (effect === 'lost') losses.set(where, (losses.get(where) ?? 0) + packets)
  }
  return losses
}

/** @throws FlanneletteError `usage` unless `what` is a kind of fault or one of the hosts */
export function checkHealing(what: string, hosts: readonly { readonly name: string }[]): void {
  const known = [...Object.keys(FAULTS), ...hosts.map((host) => host.name)]
  if (known.includes(what)) return
  const remedy = `Give one of these: ${known.join(', ')}. To remove all faults, give no argument.`
  throw usageError(`"${what}" is neither a fault nor a host`, remedy)
}

/** Returns whether healing `what` removes the fault: its kind, one of its hosts, or everything when absent. */
export function isHealedBy(fault: Fault, what?: string): boolean {
  return what === undefined || what === fault.kind || hostsOf(fault).includes(what)
}

function isOnlyLinkFault(fault: Fault, active: readonly Fault[]): boolean {
  return rowOf(fault).layer === 'link' && active.every((other) => rowOf(other).layer !== 'link')
}

function reshape(lab: FaultTarget, faults: readonly Fault[]): Promise<void> {
  const parts = faults.flatMap((fault) => rowOf(fault).shape?.(fault) ?? [])
  return shapeLinks(lab, parts)
}

async function awaitSeen(lab: FaultTarget, fault: Fault, wanted: boolean): Promise<void> {
  const { isSeen } = rowOf(fault)
  if (isSeen === undefined) return
  // The program of `lab tunnel` writes no status.
  const observers = lab.hosts.filter(({ name }) => lab.host(name).tunnelFile === undefined)
  const waits = observers.map(({ name }) =>
    awaitStatus(lab.name, lab.host(name), SEEN_LIMIT_MS, (status) => {
      const cannotSee = !status.store.reachable && !isOnHost(fault, name)
      return cannotSee || (isSeen(fault, lab, name, status) ?? wanted) === wanted
    }),
  )
  await Promise.all(waits)
}
