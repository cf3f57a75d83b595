// The evidence by which a device, a route or a neighbour entry of this host counts as ours. Code that deletes or replaces
// one asks here first (docs/design/host.md, "Ownership").
import { readdirSync, readFileSync } from 'node:fs'
import { orNull } from '../base/or-null.ts'
import type { InNamespace } from './command.ts'
import { batchEach, type LinkInfo, type NeighborInfo, type RouteInfo, readLink } from './ip.ts'
import { hasEnded, sharesNetwork } from './process.ts'
import { DEVICE_ALIAS, hasDefaultMetric, hasFlanneldTag, isOurRoute } from './routes/route-entry.ts'

/** An entry of `flanneld` is taken over where the daemon needs the same one. An entry of `other` is never changed. */
export type EntryOwner = 'flannelette' | 'flanneld' | 'other'

/** RTPROT_BOOT is the default of `ip`, which flannel uses for neighbours, and before 0.29 for routes (rtnetlink(7)); the other names stand for 0. */
const UNTAGGED: readonly string[] = ['boot', 'unspec', 'none', '0']

export function isOurDevice(link: LinkInfo | null): boolean {
  return link?.ifalias === DEVICE_ALIAS
}

/**
 * Before 0.29 flanneld tags no route, so only its form shows it: it leads into the overlay device, and has no source address,
 * metric or MTU. On another device that form is also the operator's.
 */
export function routeOwner(route: RouteInfo, overlayDevice: string | null): EntryOwner {
  if (isOurRoute(route.protocol)) return 'flannelette'
  if (hasFlanneldTag(route)) return 'flanneld'
  const isPlain = route.prefsrc === undefined && route.metrics === undefined && hasDefaultMetric(route)
  return route.dev === overlayDevice && isUntagged(route) && isPlain ? 'flanneld' : 'other'
}

/** For an entry of the overlay device. */
export function neighborOwner(neighbor: NeighborInfo): EntryOwner {
  if (isOurRoute(neighbor.protocol)) return 'flannelette'
  return isUntagged(neighbor) ? 'flanneld' : 'other'
}

function isUntagged({ protocol }: RouteInfo | NeighborInfo): boolean {
  return protocol === undefined || UNTAGGED.includes(protocol)
}

/** Deletes the device with this name, unless it is gone or another program has the name. @throws FlanneletteError `host-command` */
export async function deleteOurDevice(name: string, where: InNamespace = {}): Promise<void> {
  if (isOurDevice(await readLink(name, where))) await batchEach('ip', [`link delete dev ${name}`], where)
}

/** Returns the pid of a flanneld in this network namespace; `null` if none is visible. It owns all that has flannel's names. */
export function findFlanneld(): number | null {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  return pids.map(Number).find(isFlanneld) ?? null
}

function isFlanneld(pid: number): boolean {
  const name = orNull(() => readFileSync(`/proc/${pid}/comm`, 'latin1')) ?? '' // the process may have ended
  return name.startsWith('flanneld') && sharesNetwork(pid) && !hasEnded(pid)
}
