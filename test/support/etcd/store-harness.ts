// For tests of leases and their stores: a store under test, requests, and consumers that record what a store reports.
import fc from 'fast-check'
import { onTestFinished } from 'vitest'
import { parseIpv4 } from '../../../dataplane/wire/address.ts'
import type { FlanneletteError } from '../../../src/base/errors.ts'
import { parseNetworkConfig } from '../../../src/config/network-config.ts'
import { LeaseManager, type LeaseManagerOptions } from '../../../src/daemon/lease/lease-manager.ts'
import { type Lease, type LeaseAttributes, nameOf } from '../../../src/model/lease/lease.ts'
import type { AcquireRequest, LeaseNews, LeaseStore } from '../../../src/model/lease/lease-store.ts'
import { peerLease, prefixes } from '../host/peer-lease.ts'
import type { VirtualClock } from '../host/virtual-clock.ts'

/** A store under test, and what an operator with direct access to its data can do. */
export interface StoreHarness {
  readonly clock: VirtualClock
  /** Another node's view of the same data. */
  open(): LeaseStore
  setConfig(text: string | null): void
  /** Writes a lease as another program does, with another revision. */
  put(lease: Lease): void
  remove(subnet: string): void
  /** Makes every call fail as if the store were unreachable, or ends that. */
  setOutage(away: boolean): void
}

export const CONFIG = '{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan"}}'
export const DUAL_CONFIG =
  '{"Network":"10.244.0.0/16","EnableIPv6":true,"IPv6Network":"fd00:10:244::/48","Backend":{"Type":"vxlan","IPv6OverIPv4":true}}'
export const A = '192.0.2.1'
export const B = '192.0.2.2'
export const MAC = '0a:00:00:00:00:01'

export function attributesOf(publicIp: string, mac = MAC): LeaseAttributes {
  return peerLease('10.244.0.0/24', publicIp, mac).attributes
}

export function request(publicIp: string, previous: string | null = null, config = CONFIG): AcquireRequest {
  return {
    network: parseNetworkConfig(config),
    publicIp: parseIpv4(publicIp)!,
    previousSubnets: previous === null ? [] : prefixes(previous),
    attributes: () => attributesOf(publicIp),
  }
}

export type Make = () => StoreHarness

/** Collects the news of a watch; `stop` ends it and returns their number. */
export function collectNews(store: LeaseStore, own?: Lease) {
  const end = new AbortController()
  const news: LeaseNews[] = []
  const done = (async () => {
    for await (const item of store.watch(end.signal, own)) news.push(item)
  })()
  const stop = async (): Promise<number> => {
    end.abort()
    await done
    return news.length
  }
  return { news, stop }
}

/** The IPv4 subnets of a snapshot, or the type of other news. */
export function subnetsOf(news: LeaseNews | undefined): string[] | string | undefined {
  return news?.type === 'snapshot' ? news.leases.map(nameOf) : news?.type
}

/** Runs a lease manager until the end of the test, and records its callbacks. It renews an hour before the expiry. */
export function startManager(
  lease: Lease,
  tools: Pick<LeaseManagerOptions, 'store' | 'clock' | 'log'>,
  confirmed = true,
) {
  const snapshots: (readonly Lease[])[] = []
  const owned: Lease[] = []
  const reachable: boolean[] = []
  const losses: FlanneletteError[] = []
  const manager = new LeaseManager(lease, confirmed, {
    ...tools,
    renewMarginMs: 3600_000,
    onLeases: (leases) => snapshots.push(leases),
    onOwnLease: (own) => owned.push(own),
    onStore: (isReachable) => reachable.push(isReachable),
    onLost: (error) => losses.push(error),
  })
  manager.start()
  onTestFinished(() => manager.stop())
  return { manager, snapshots, owned, reachable, losses }
}

const upTo = (max: number) => fc.integer({ min: 1, max })
const ANY_LEASE = fc
  .record({ third: fc.nat(7), length: fc.constantFrom(22, 24, 25), host: upTo(4), mac: upTo(3), revision: upTo(1000) })
  .map(({ third, length, host, mac, revision }) => {
    return { ...peerLease(`10.244.${third}.0/${length}`, `192.0.2.${host}`, `0a:00:00:00:00:0${mac}`), revision }
  })

/** Random leases of a few hosts, for different subnets that often overlap. */
export const ANY_LEASES = fc.uniqueArray(ANY_LEASE, { selector: nameOf, maxLength: 12 })
