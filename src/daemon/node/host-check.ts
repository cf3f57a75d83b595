// What a start would choose on this host for a network config, and whether it would refuse it. Changes nothing.

import { formatAddress } from '../../../dataplane/index.ts'
import { type Clock, systemClock } from '../../base/clock.ts'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { type Log, silentLog } from '../../base/log.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import { decodeBackend } from '../../config/decode-backend.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import type { RunOptions } from '../../config/options.ts'
import { refuseNetworkOverlap } from '../../host/routes/network-overlap.ts'
import { selectUnderlay } from '../../host/underlay/select.ts'
import { assignedSubnets, NO_ANNOTATED_ADDRESSES } from '../../model/lease/assignment.ts'
import { identityInWords } from '../../model/lease/lease.ts'
import type { LeaseStore } from '../../model/lease/lease-store.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import { readSubnetFile } from '../../model/state/subnet-file.ts'
import type { HostChoice } from '../../model/status/start-facts.ts'
import { type NodePlan, vtepsOf } from '../backend/node.ts'
import { planNode, podNetworks } from './node-plan.ts'
import { addressesOfLease, addsRoutes, refuseOtherGateway, refusePodAddresses } from './own-addresses.ts'
import { passedOverAddresses } from './passed-over-addresses.ts'
import { requestOfStart } from './previous-lease.ts'

export type OpenStore = (options: RunOptions, log: Log, clock: Clock) => Promise<LeaseStore>

export interface PlanForHost {
  readonly backend: BackendConfig
  readonly node: NodePlan
  readonly choice: HostChoice
}

/** @throws FlanneletteError as {@link planForHost} */
export async function checkOnHost(rawConfig: string, options: RunOptions, openStore: OpenStore): Promise<HostChoice> {
  const { choice } = await planForHost(rawConfig, options, openStore)
  return choice
}

/** @throws FlanneletteError `config-invalid`, `interface-unsuitable`, `network-overlap`, `host-command`, `usage` */
export async function planForHost(rawConfig: string, options: RunOptions, openStore: OpenStore): Promise<PlanForHost> {
  const warnings: string[] = []
  const log = { ...silentLog, warn: (_event: string, message: string) => void warnings.push(message) }
  const config = parseNetworkConfig(rawConfig)
  const backend = decodeBackend(config)
  const clock = systemClock()
  const store = await openStore(options, log, clock)
  const persisted = new StateDirectory(options.stateDirectory, log, store.locations).readLease()
  const assignment = await store.readAssignment?.().catch((error: unknown) => {
    if (!(error instanceof FlanneletteError) || !error.retryable) throw error
    warnings.push(`a start would wait: ${inOneLine(error)}`)
  })
  if (assignment) assignedSubnets(config, assignment)
  const annotated = assignment?.addresses ?? NO_ANNOTATED_ADDRESSES
  const previous = { persisted, annotated, file: readSubnetFile(options.subnetFile) }
  const request = await requestOfStart(config, backend, previous, { store, clock, log }).finally(() => store.close())
  const underlay = await selectUnderlay(options, request)
  const flagged = [options.publicIp, options.publicIpv6].filter((one) => one !== undefined)
  const own = { underlay, publicAddresses: [...annotated.published, ...flagged] }
  const addresses = addressesOfLease(own)
  refuseOtherGateway(backend, addressesOfLease({ underlay, publicAddresses: flagged }), underlay)
  refusePodAddresses(podNetworks(config), backend, own)
  const node = planNode(config, backend, underlay, log)
  if (addsRoutes(backend)) for (const tunnel of vtepsOf(node)) await refuseNetworkOverlap(tunnel)
  const choice = {
    interface: underlay.name,
    addresses: underlay.addresses.map(formatAddress),
    publicIp: identityInWords(addresses),
    how: underlay.how,
    underlayMtu: underlay.mtuBytes,
    overlayMtu: node.tunnels[0].mtuBytes,
    warnings: [
      ...underlay.passedOver,
      ...passedOverAddresses(assignment ?? null, { underlay, flagged, networks: podNetworks(config) }),
      ...warnings,
    ],
  }
  return { backend, node, choice }
}
