// The tables of one device, its neighbours, FDB and routes, and its counters. The tables are behind an interface, so that tests
// can let commands fail.

import { release } from 'node:os'
import { isKernelAtLeast } from '../../../../dataplane/internal.ts'
import { familyOf } from '../../../base/ip-family.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import type { InNamespace } from '../../../host/command.ts'
import { deviceColumns } from '../../../host/interface.ts'
import {
  type BatchFailure,
  batchEach,
  type FdbInfo,
  type IpTool,
  type NeighborInfo,
  type RouteInfo,
  showFamilies,
  showJson,
} from '../../../host/ip.ts'
import { isOurPeerRoute, ROUTE_PROTOCOL } from '../../../host/routes/route-entry.ts'
import { listOverlayRoutes } from '../../../host/routes/route-listing.ts'
import type { LocalVtep } from '../node.ts'
import type { PresentRows } from './vtep-plan.ts'

/** An older kernel accepts the protocol of a neighbour entry, and does not keep it. */
const TAGS_NEIGHBORS_FROM = [5, 0, 0] as const

export interface KernelTables {
  /** @throws FlanneletteError `host-command`, for instance when the device is gone */
  read(): Promise<PresentRows>
  /** Runs every command, also after a failure. */
  apply(tool: IpTool, commands: readonly string[]): Promise<BatchFailure[]>
}

/**
 * The tables of one device, by `ip` and `bridge`. Of routes into other devices, those of the carried families only: a second
 * device may have the others.
 * @throws FlanneletteError `host-command`, from its functions, when these cannot run
 */
export function kernelTables(local: LocalVtep, where: InNamespace = {}): KernelTables {
  const { deviceName: device, networks } = local
  const hasMacs = ENCAPSULATIONS[local.encapsulation].nextHop === 'vtep-mac'
  const isOfNetworks = ({ dst, dev }: RouteInfo) => {
    const routeFamily = familyOf(dst)
    return dev === device || networks.some(({ family }) => family === routeFamily)
  }
  return {
    read: async () => {
      const [neighbors, fdb, routes] = await Promise.all([
        hasMacs ? showFamilies<NeighborInfo>(['neigh', 'show', 'dev', device], where) : [],
        hasMacs ? showJson<FdbInfo>('bridge', ['fdb', 'show', 'dev', device], where) : [],
        listOverlayRoutes(
          device,
          networks.map(({ network }) => network),
          where,
        ),
      ])
      const present = { neighbors, fdb, routes: routes.filter(isOfNetworks) }
      return isKernelAtLeast(release(), TAGS_NEIGHBORS_FROM) ? present : withTagsOfRoutes(present, device)
    },
    apply: (tool, commands) => batchEach(tool, commands, where),
  }
}

/** Gives our tag to the untagged neighbours that are gateways of our routes. Otherwise each pass would write them again. */
export function withTagsOfRoutes(present: PresentRows, device: string): PresentRows {
  const ownRoutes = present.routes.filter((route) => isOurPeerRoute(route) && route.dev === device)
  const gateways = new Set(ownRoutes.map(({ gateway }) => gateway))
  const neighbors = present.neighbors.map((neighbor) => {
    return gateways.has(neighbor.dst) ? { protocol: String(ROUTE_PROTOCOL), ...neighbor } : neighbor
  })
  return { ...present, neighbors }
}

/**
 * Columns of /proc/net/dev behind the name of the device, and their counters, named as seen from the tunnel: the kernel's VTEP
 * has passed what the device has received or sent. A super-packet counts as one.
 */
const DEVICE_COLUMNS = [
  [0, 'inbound.bytes.passed'],
  [1, 'inbound.packets.passed'],
  [2, 'inbound.errors'],
  [3, 'inbound.dropped'],
  [8, 'outbound.bytes.passed'],
  [9, 'outbound.packets.passed'],
  [10, 'outbound.errors'],
  [11, 'outbound.dropped'],
] as const

/** What the kernel has counted on a device of this process's namespace; empty when there is no such device. */
export function deviceCounters(device: string, table?: string): Record<string, number> {
  const columns = deviceColumns(device, table)
  if (columns === null) return {}
  return Object.fromEntries(DEVICE_COLUMNS.map(([column, name]) => [name, columns[column] ?? 0]))
}
