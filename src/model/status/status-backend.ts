// The backend of a node, from the status of its daemon. This file alone guesses it for a daemon that does not name it.
import { BACKENDS, type BackendRow, type BackendType, backendNamed } from '../../config/backend-rows.ts'
import type { DaemonStatus, DataplaneName } from './daemon-status.ts'

/** A status without the name of its backend does not tell the clouds apart. Their rows differ in the name alone. */
const BY_DATAPLANE: Readonly<Partial<Record<DataplaneName, BackendType>>> = {
  routes: 'host-gw',
  cloud: 'aws-vpc',
  none: 'alloc',
  commands: 'extension',
  wireguard: 'wireguard',
}

/**
 * Returns the row of `node.backend`. The guess serves older daemons, newer ones with a backend that this version lacks,
 * and a daemon that has no node yet, for which it returns `vxlan` unless the dataplane says more.
 */
export function backendOf({ dataplane, node }: Pick<DaemonStatus, 'dataplane' | 'node'>): BackendRow {
  const known = backendNamed(node?.backend) ?? backendNamed(BY_DATAPLANE[dataplane])
  if (known !== undefined) return known
  if (node === null || node.vni > 0) return BACKENDS.vxlan
  return node.port === 0 ? BACKENDS.ipip : BACKENDS.udp
}
