// `flannelette status -o table`: the rows that `ip` and `bridge` cannot list, in the form in which they would.

import { usageError } from '../../base/errors.ts'
import { sh, step } from '../../base/remedy.ts'
import { apiSocketOf } from '../../model/instances/daemon-arguments.ts'
import type { StatusLocation } from '../../model/instances/status-source.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { rowText } from '../../tools/web/row-text.ts'
import { readDaemonRows } from '../../tools/web/server/daemon-rows.ts'

/** @throws FlanneletteError `usage` for a node without such a table, `daemon-unreachable`, `not-permitted` */
export async function daemonTableText(status: DaemonStatus, location: StatusLocation): Promise<string> {
  if (status.dataplane !== 'userspace' && status.wireguard === undefined) {
    const remedy = step("List the kernel's entries instead.", sh`ip route; ip neigh; bridge fdb`)
    const message = `the daemon holds no forwarding table, because it does not forward packets itself (dataplane ${status.dataplane})`
    throw usageError(message, remedy)
  }
  const apiSocket = location.apiSocket ?? apiSocketOf(status.pid, location.stateDirectory)
  const { routes, neighbours, fdb } = await readDaemonRows(status, apiSocket)
  return [...routes, ...neighbours, ...fdb].map((row) => `${rowText(row)}\n`).join('')
}
