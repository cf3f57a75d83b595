// IPv6 forwarding on a host that depends on router advertisements.

import { formatSpan } from '../../../base/text.ts'
import { sysctlRemedy } from '../../../host/faults/fault.ts'
import { acceptAdvertisements, dependentOnAdvertisements } from '../../../host/faults/forwarding.ts'
import { tunnelFamilies } from '../../node/family.ts'
import { error, type Finding, ok, unreadable, warning } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'

/** Reports routes and addresses that are not renewed; as a warning where no tunnel depends on IPv6. */
export function routerAdvertisements(facts: Facts): Finding[] {
  if (facts.unread.links) return [unreadable(`interfaces: ${facts.unread.links}`)]
  const ignoring = dependentOnAdvertisements(facts).filter(({ name }) => {
    return facts.settings.get(`net/ipv6/conf/${name}/forwarding`) === '1'
  })
  if (ignoring.length === 0) return [ok('no route or address depends on router advertisements that are ignored')]
  const finding = tunnelFamilies(facts).includes('ipv6') ? error : warning
  return ignoring.map(({ name, what, seconds }) => {
    const end = seconds === undefined ? 'is not renewed' : `expires in ${formatSpan(seconds * 1000)}`
    const message = `${name} ignores router advertisements because it forwards: its ${what} ${end}`
    return finding(message, sysctlRemedy(acceptAdvertisements(name)))
  })
}
