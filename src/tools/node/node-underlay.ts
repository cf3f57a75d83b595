// The fault of the underlay interface that a node's status names, for doctor and `why`.
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
import { underlayFault } from '../../host/faults/devices.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import type { LinkInfo } from '../../host/ip.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { chooseAnotherInterface } from '../../model/status/setup-remedies.ts'

export function underlayAddressesOf({ node }: DaemonStatus): string[] {
  return [node, node?.ipv6Device].flatMap((tunnel) => tunnel?.underlayAddress ?? [])
}

/** @param family the family of the addresses to check; default: both */
export function nodeUnderlayFault(
  status: DaemonStatus,
  links: readonly LinkInfo[],
  family?: IpFamily,
): HostFault | null {
  const { node, setupRole } = status
  if (node === null) return null
  const addresses = underlayAddressesOf(status).filter(
    (address) => family === undefined || familyOf(address) === family,
  )
  const chooseAnother = chooseAnotherInterface(setupRole)
  return underlayFault(links, { device: node.underlayInterface, addresses, chooseAnother })
}
