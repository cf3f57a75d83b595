// IPv6 forwarding on a host that depends on router advertisements.

import { shellCommand } from '../../../base/shell-command.ts'
import { formatSpan } from '../../../base/text.ts'
import { advertisedInterfaces } from '../../../host/router-advertisements.ts'
import { deviceSysctl } from '../../../host/sysctl.ts'
import type { Facts } from '../facts.ts'
import { tunnelFamilies } from '../family.ts'
import { error, type Finding, ok, unreadable, warning } from '../finding.ts'

/** Interfaces whose route or address the kernel took from advertisements. A network manager sets accept_ra to 0. */
function dependentInterfaces({ links, routes, settings }: Facts) {
  const advertised = advertisedInterfaces(links, routes.ipv6)
  return advertised.filter(({ name }) => settings.get(`net/ipv6/conf/${name}/accept_ra`) === '1')
}

function acceptSetting(name: string): string {
  return `${deviceSysctl('ipv6', name, 'accept_ra')}=2`
}

/** The arguments of sysctl(8) that must precede the one which turns on IPv6 forwarding. */
export function settingsBeforeForwarding(facts: Facts): string[] {
  return dependentInterfaces(facts).map(({ name }) => acceptSetting(name))
}

/** Reports routes and addresses that are not renewed; as a warning where no tunnel depends on IPv6. */
export function routerAdvertisements(facts: Facts): Finding[] {
  if (facts.unread.links) return [unreadable(`interfaces: ${facts.unread.links}`)]
  const ignoring = dependentInterfaces(facts).filter(({ name }) => {
    return facts.settings.get(`net/ipv6/conf/${name}/forwarding`) === '1'
  })
  if (ignoring.length === 0) return [ok('no route or address depends on router advertisements that are ignored')]
  const finding = tunnelFamilies(facts).includes('ipv6') ? error : warning
  return ignoring.map(({ name, what, seconds }) => {
    const end = seconds === undefined ? 'is not renewed' : `expires in ${formatSpan(seconds * 1000)}`
    const message = `${name} ignores router advertisements because it forwards: its ${what} ${end}`
    return finding(
      message,
      `${shellCommand('sysctl', '-w', acceptSetting(name))} # and in /etc/sysctl.d for the next boot`,
    )
  })
}
