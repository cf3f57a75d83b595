// Answers "would a start with this network config work on this host?" for rollouts, `network set`, the preflight and
// `config check --host`. It plans the node with the code of a start, and leaves nothing on the host.

import { formatAddress } from '../../dataplane/index.ts'
import { type Clock, systemClock } from '../base/clock.ts'
import { FlanneletteError, inOneLine } from '../base/errors.ts'
import { type Log, silentLog } from '../base/log.ts'
import { isSameConfig } from '../config/config-changes.ts'
import { lacksBackend } from '../config/network-config.ts'
import type { RunOptions } from '../config/options.ts'
import { isNetworkAdmin, sharesNetwork } from '../host/process.ts'
import { refuseNetworkOverlap } from '../host/routes/network-overlap.ts'
import { selectUnderlay } from '../host/underlay/select.ts'
import { assignedSubnets } from '../model/lease/assignment.ts'
import { backendKeptBy } from '../model/lease/implied-backend.ts'
import { identityInWords, identityOf } from '../model/lease/lease.ts'
import type { LeaseStore } from '../model/lease/lease-store.ts'
import { StateDirectory } from '../model/state/state-directory.ts'
import { readSubnetFile } from '../model/state/subnet-file.ts'
import type { HostChoice } from '../model/status/start-facts.ts'
import { podMtuBytes, vtepsOf } from './backend/node.ts'
import { hostForCheck } from './create-agent.ts'
import { refuseOutsideClients } from './node/access/outside-clients.ts'
import { refusalOf, refuseUnencryptedStart } from './node/config-consent.ts'
import type { BackendSearch } from './node/find-backend.ts'
import { addsRoutes } from './node/own-addresses.ts'
import { listLeases } from './node/previous-lease.ts'
import { decodeStartConfig, decodeWithLeases, persistedConfig, type StartConfig } from './node/start-config.ts'
import { planOnHost, type StartPlan, subnetsIn } from './node/start-plan.ts'
import { checkBackend } from './rollout/backend-check.ts'
import { checkFirewallChange } from './rollout/firewall-check.ts'
import { tryPublishing } from './state/published-subnet.ts'

interface StartCheck {
  readonly options: RunOptions
  readonly openStore: (options: RunOptions, log: Log, clock: Clock) => Promise<LeaseStore>
  /**
   * True if the start would change a node, so that its files, devices, ports and firewall are tried too. That takes
   * CAP_NET_ADMIN. On a host that is no node yet, flanneld may still hold them, and doctor's other checks apply.
   */
  readonly isChange: boolean
  /** True to try the backend's programs, driver and kernel support without a change too, on a spare device and port. */
  readonly triesBackend?: boolean
}

/** @throws FlanneletteError with which the start would end */
export async function checkStart(rawConfig: string, check: StartCheck): Promise<HostChoice> {
  const { options, openStore, isChange, triesBackend = false } = check
  const warnings: string[] = []
  const warn = (event: string, message: string) => {
    if (event !== 'option-without-effect') warnings.push(message)
  }
  const log = { ...silentLog, warn }
  const store = await openStore(options, log, systemClock())
  const plan = await planWithStore(rawConfig, options, store, log).finally(() => store.close())
  const { backend, node, underlay } = plan
  if (addsRoutes(backend)) for (const tunnel of vtepsOf(node)) await refuseNetworkOverlap(tunnel)
  if (isChange) {
    tryPublishing(options)
    const persisted = readRunningLease(options)
    // Without its lease the running daemon may hold any device and port of the new config.
    const running = (persisted && persistedConfig(persisted)?.backend) ?? backend
    await checkBackend({ config: backend, node, running, host: hostForCheck(options, store) })
    await checkFirewallChange({ ...plan, persisted }, options)
  } else if (triesBackend && backend.cloud === undefined && isNetworkAdmin()) {
    await checkBackend({ config: backend, node, running: backend, host: hostForCheck(options, store) })
  }
  return {
    backend: backend.type,
    interface: underlay.name,
    addresses: underlay.addresses.map(formatAddress),
    publicIp: identityInWords(plan.addresses),
    how: underlay.how,
    underlayMtu: underlay.mtuBytes,
    overlayMtu: podMtuBytes(node),
    warnings,
  }
}

/** Returns whether the daemon with this pid runs with another config, and this process can try the change beside it. */
export function changesRunningNode(rawConfig: string, options: RunOptions, daemon: number | null): boolean {
  if (daemon === null || !isNetworkAdmin() || !sharesNetwork(daemon)) return false
  const persisted = readRunningLease(options)
  return persisted !== null && !isSameConfig(rawConfig, persisted.config)
}

/** The running daemon holds its devices and ports also if the flags name another store. */
function readRunningLease({ stateDirectory }: RunOptions): StartPlan['persisted'] {
  return new StateDirectory(stateDirectory, silentLog).readLease()
}

/** Decodes the config as a start would. The store is asked only for a config without `Backend`, and need not answer. */
export async function decodeOnHost(rawConfig: string, options: RunOptions, store: LeaseStore): Promise<StartConfig> {
  if (!lacksBackend(rawConfig)) return decodeStartConfig(rawConfig)
  const persisted = new StateDirectory(options.stateDirectory, silentLog, store.locations).readLease()
  try {
    const assignment = (await store.readAssignment?.()) ?? null
    return await decodeWithLeases(rawConfig, persisted, assignment, hostAccess(options, store, silentLog))
  } catch (error) {
    if (!(error instanceof FlanneletteError) || error.code === 'config-invalid') throw error
    return decodeStartConfig(rawConfig, persisted === null ? undefined : backendKeptBy(persisted.lease))
  }
}

function hostAccess(options: RunOptions, store: LeaseStore, log: Log): BackendSearch {
  return {
    store,
    log,
    clock: systemClock(),
    selectUnderlay: (request) => selectUnderlay(options, request),
    publicAddresses: [options.publicIp, options.publicIpv6].filter((address) => address !== undefined),
  }
}

async function planWithStore(rawConfig: string, options: RunOptions, store: LeaseStore, log: Log): Promise<StartPlan> {
  const persisted = new StateDirectory(options.stateDirectory, log, store.locations).readLease()
  const start = await decodeOnHost(rawConfig, options, store)
  const refusal = refusalOf(start, persisted?.config, options.allowsExtension)
  if (refusal !== null) throw refusal
  const assignment = await store.readAssignment?.().catch((error: unknown) => {
    if (!(error instanceof FlanneletteError) || !error.retryable) throw error
    log.warn('store-awaited', `a start would wait: ${inOneLine(error)}`)
    return null
  })
  if (assignment) assignedSubnets(start.config, assignment)
  const file = readSubnetFile(options.subnetFile)
  const previous = { persisted, file, published: subnetsIn(file) }
  const plan = await planOnHost({ ...start, assignment: assignment ?? null }, previous, hostAccess(options, store, log))
  if (persisted === null && previous.file !== null) {
    // flanneld has run here. The plan has warned of a store that does not answer.
    const leases = await listLeases({ store, log, clock: systemClock() }).catch(() => [])
    const own = leases.find(({ attributes }) => identityOf(attributes) === identityOf(plan.addresses))
    if (own !== undefined) refuseUnencryptedStart(plan, own)
  }
  await refuseOutsideClients(plan, {
    options,
    store,
    clock: systemClock(),
    log,
    hasKernelTunnel: options.dataplane === 'kernel',
  })
  return plan
}
