// The calls by which a node carries its state over to a new store.
import { systemClock } from '../../../base/clock.ts'
import { FlanneletteError, inOneLine } from '../../../base/errors.ts'
import { silentLog } from '../../../base/log.ts'
import { namedFew } from '../../../base/text.ts'
import { type EtcdOptions, keyUnder } from '../../../config/etcd-options.ts'
import { type ConfigWrite, RestoreGuard } from '../../../daemon/store/etcd/restore-guard.ts'
import { LEASE_TTL_MS } from '../../../model/lease/allocations.ts'
import { identityInWords, type Lease, nameOf } from '../../../model/lease/lease.ts'
import type { Report } from '../../changes/report.ts'
import { withCalls } from '../etcd/client.ts'
import { withLeaseStore } from './node-list.ts'

export type { ConfigWrite }

export async function readConfigWrite(login: EtcdOptions): Promise<ConfigWrite> {
  const key = { from: keyUnder(login.prefix, 'config'), to: null }
  const { pairs, clusterId } = await withCalls(login, (calls) => calls.range(key))
  // `verifyJoin` has just found the key.
  const { value: text, modRevision: revision, version: writes } = pairs[0]!
  return { text, clusterId, revision, writes }
}

/** See `RestoreGuard.accept`. */
export function acceptConfig(config: ConfigWrite, stateDirectory: string): void {
  new RestoreGuard({ stateDirectory, isDaemon: false, appliesConfig: true }, [], silentLog).accept(config)
}

/**
 * For a day, these leases keep the peers that have not joined yet reachable, and their subnets from new hosts.
 * @param keepsReservations true if a lease without an expiry, as that of an invited host, is to stay so
 */
export async function copyLeases(
  peers: readonly Lease[],
  login: EtcdOptions,
  report: Report,
  { keepsReservations = false } = {},
): Promise<void> {
  if (peers.length === 0) return
  const clock = systemClock()
  const copied: string[] = []
  await withLeaseStore(login, async (store) => {
    for (const peer of peers) {
      const expiresAtMs = keepsReservations && peer.expiresAtMs === null ? null : clock.wallMs() + LEASE_TTL_MS
      try {
        // At revision 0 the write succeeds only if the key does not exist.
        await store.renew({ ...peer, revision: 0, expiresAtMs })
        copied.push(identityInWords(peer.attributes))
      } catch (error) {
        if (!(error instanceof FlanneletteError) || error.code !== 'lease-conflict') throw error
        report.note(`left out the lease ${nameOf(peer)}: ${inOneLine(error)}`)
      }
    }
  })
  const duration = keepsReservations ? '' : ' for 24 hours'
  if (copied.length > 0) report.changed(`gave the new store the leases of ${namedFew(copied)}${duration}`)
}
