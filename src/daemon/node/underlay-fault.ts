// Gives the conditions of a lost underlay the cause and the remedy that doctor names.
import { formatAddress } from '../../../dataplane/index.ts'
import { underlayFault } from '../../host/faults/devices.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import type { LinkInfo } from '../../host/ip.ts'
import type { UnderlayInterface } from '../../host/underlay/choice.ts'
import { type Condition, condition } from '../../model/status/conditions.ts'
import { chooseAnotherInterface } from '../../model/status/setup-remedies.ts'
import type { SetupRole } from '../../model/status/setup-role.ts'

/** @param links the interface, and the loopback device that has its addresses; `null` for one that is gone */
export function faultOfUnderlay(
  { name, addresses }: Pick<UnderlayInterface, 'name' | 'addresses'>,
  links: readonly (LinkInfo | null)[],
  role: SetupRole | null | undefined,
): HostFault | null {
  const present = links.filter((link) => link !== null)
  const chooseAnother = chooseAnotherInterface(role)
  return underlayFault(present, {
    device: name,
    addresses: addresses.map(formatAddress),
    chooseAnother,
    awaitsFamily: addresses.length > 1,
  })
}

export function withUnderlayFault(conditions: readonly Condition[], fault: HostFault | null): readonly Condition[] {
  if (fault === null) return conditions
  return conditions.map((found) => {
    if (found.code !== 'underlay-gone' && found.code !== 'underlay-missing') return found
    return condition(found.code, found.subject, { ...found.data, fault })
  })
}
