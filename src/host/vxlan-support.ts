// Asks the kernel whether it has VXLAN devices.
import { attempt, commandFailure, type InNamespace } from './command.ts'
import { toolCommand } from './ip.ts'
import { isNetworkAdmin, networkAdminMissing } from './process.ts'

/**
 * Why the kernel cannot create VXLAN devices, as a phrase; `null` when it can. Nothing is created: a device without a VNI is
 * requested, and the kernel's error tells whether it knows the kind. The kernel loads its module for that.
 * @throws FlanneletteError `not-permitted` without CAP_NET_ADMIN, `host-command` for any other answer
 */
export async function vxlanObstacle(where: InNamespace = {}): Promise<string | null> {
  if (!isNetworkAdmin()) throw networkAdminMissing('a VXLAN device')
  // drivers/net/vxlan/vxlan_core.c, vxlan_validate: no attributes, no device. The kind is looked up before that.
  const argv = toolCommand('ip', ['link', 'add', 'type', 'vxlan'], where)
  const result = await attempt(argv)
  if (/Unknown device type|not supported/i.test(result.stderr)) return 'this kernel has no vxlan devices'
  if (/Required attributes not provided|Invalid argument/i.test(result.stderr)) return null
  throw commandFailure(argv, result)
}
