// Asks the kernel whether it has a kind of tunnel device. Nothing is created: an invalid device is requested, and the
// kernel's error tells whether it knows the kind. The kernel loads its module for that.
import { attempt, commandFailure, type InNamespace } from './command.ts'
import { toolCommand } from './ip.ts'
import { isNetworkAdmin, networkAdminMissing } from './process.ts'

/** `refusal` is the response of a kernel that knows the kind. */
const REQUESTS = {
  // drivers/net/vxlan/vxlan_core.c, vxlan_validate: no attributes, no device. The kind is looked up before that.
  vxlan: { name: 'a VXLAN device', options: [], refusal: /Required attributes not provided|Invalid argument/i },
  // net/core/rtnetlink.c, rtnl_create_link: the kind is looked up before the number of queues is checked.
  ipip: {
    name: 'an ipip device',
    options: ['numtxqueues', '0'],
    refusal: /number of transmit queues|Invalid argument/i,
  },
}

/**
 * Why the kernel cannot create such devices, as a phrase; `null` when it can.
 * @throws FlanneletteError `not-permitted` without CAP_NET_ADMIN, `host-command` for any other response
 */
export async function deviceKindBlocker(kind: keyof typeof REQUESTS, where: InNamespace = {}): Promise<string | null> {
  const { name, options, refusal } = REQUESTS[kind]
  if (!isNetworkAdmin()) throw networkAdminMissing(name)
  const argv = toolCommand('ip', ['link', 'add', ...options, 'type', kind], where)
  const result = await attempt(argv)
  if (/Unknown device type|not supported/i.test(result.stderr)) return `this kernel has no ${kind} devices`
  if (refusal.test(result.stderr)) return null
  throw commandFailure(argv, result)
}
