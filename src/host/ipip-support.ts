// Asks the kernel whether it has ipip devices.
import { attempt, commandFailure, type InNamespace } from './command.ts'
import { toolCommand } from './ip.ts'
import { isNetworkAdmin, networkAdminMissing } from './process.ts'

/**
 * Why the kernel cannot create ipip devices, as a phrase; `null` when it can. Nothing is created: a device without a queue
 * is requested, and the kernel's error tells whether it knows the kind. The kernel loads its module for that.
 * @throws FlanneletteError `not-permitted` without CAP_NET_ADMIN, `host-command` for any other answer
 */
export async function ipipObstacle(where: InNamespace = {}): Promise<string | null> {
  if (!isNetworkAdmin()) throw networkAdminMissing('an ipip device')
  // net/core/rtnetlink.c, rtnl_create_link: the kind is looked up before the number of queues is checked.
  const argv = toolCommand('ip', ['link', 'add', 'numtxqueues', '0', 'type', 'ipip'], where)
  const result = await attempt(argv)
  if (/Unknown device type|not supported/i.test(result.stderr)) return 'this kernel has no ipip devices'
  if (/number of transmit queues|Invalid argument/i.test(result.stderr)) return null
  throw commandFailure(argv, result)
}
