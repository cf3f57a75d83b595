// What doctor says about IPv6 forwarding on a host that has its route or address from router advertisements.
import { expect, test } from 'vitest'
import type { Facts } from '../../../../../src/tools/doctor/facts.ts'
import { findingsOf, link, links, routesOf, testCheck, withIpv6 } from '../../../../support/commands/doctor-facts.ts'
import { commandsOfSteps } from '../../../../support/commands/remedy-steps.ts'

const ROUTE = routesOf('ipv6', [{ dst: 'default', dev: 'eth0', protocol: 'ra', expires: 40 }])
const SLAAC = { family: 'inet6', local: '2001:db8::1', prefixlen: 64, scope: 'global' } as const
const ADDRESS = links(link('eth0', { addr_info: [{ ...SLAAC, dynamic: true, mngtmpaddr: true, valid_life_time: 50 }] }))

function host(forwarding: string, acceptRa: string, more: Partial<Facts>): Facts {
  const settings = new Map(withIpv6().settings).set('net/ipv6/conf/eth0/accept_ra', acceptRa)
  for (const name of ['all', 'eth0']) settings.set(`net/ipv6/conf/${name}/forwarding`, forwarding)
  return withIpv6({ ...more, settings })
}

testCheck('router-advertisements', [
  ['an expiring route', host('1', '1', ROUTE), 'error', /eth0 ignores .* route default expires in 40/],
  ['an expiring address', host('1', '1', ADDRESS), 'error', /address 2001:db8::1 expires in 50/],
  ['accepted while forwarding', host('1', '2', ROUTE), 'ok', /no route/],
  ['handled by a network manager', host('1', '0', ROUTE), 'ok', /no route/],
  ['no forwarding', host('0', '1', ROUTE), 'ok', /no route/],
])

test('the advice to forward keeps an advertised default route', () => {
  const remedy = (more: Partial<Facts>) => commandsOfSteps(findingsOf('ip-forward', host('0', '1', more)).at(-1))
  expect(remedy(ROUTE)).toContain('sysctl -w net.ipv6.conf.eth0.accept_ra=2 net.ipv6.conf.all.forwarding=1')
  expect(remedy({})).toContain('sysctl -w net.ipv6.conf.all.forwarding=1')
})
