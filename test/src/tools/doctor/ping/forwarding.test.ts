// The addresses that are tried behind the bridge of a peer. test/long/host/peer-faults.long.test.ts sends the packets.
import { expect, test } from 'vitest'
import { addressesToTry } from '../../../../../src/tools/doctor/ping/forwarding.ts'
import { pathsTo } from '../../../../../src/tools/node/path.ts'
import { LOCAL } from '../../../../support/commands/described-network.ts'
import { peer } from '../../../../support/commands/doctor-facts.ts'
import { savedRules } from '../../../../support/firewall/described-host.ts'

function tried(subnet: string, bridgeIp: string, ...endpoints: string[]) {
  const rules = endpoints.map((endpoint) => `-A PREROUTING -p tcp -j DNAT --to-destination ${endpoint}`)
  const ruleset = savedRules('ipv4', '*nat', ':PREROUTING ACCEPT', ...rules)
  return addressesToTry({ path: pathsTo(peer(2, { subnet }), LOCAL)[0]!, bridgeIp, source: null, ruleset })
}

test('the likely pods are the first ones and the endpoints of Services in that subnet', () => {
  const { likely } = tried('10.244.2.0/24', '10.244.2.1', '10.244.3.9:80', '10.244.2.77:80', '10.244.2.1:80')
  expect(likely).toEqual([2, 3, 4, 77, 130].map((last) => `10.244.2.${last}`))
})

test.each([
  ['10.244.2.0/24', '10.244.2.129', '10.244.2.254', '10.244.2.145'],
  ['10.244.2.0/30', '10.244.2.1', '10.244.2.2', '10.244.2.2'],
  ['fd00:2::/64', 'fd00:2::1', 'fd00:2::1:1', 'fd00:2::2001'],
])('the other addresses in %s lie behind the bridge %s', (subnet, bridgeIp, highest, lowest) => {
  const { spread } = tried(subnet, bridgeIp)
  expect(spread[0]).toBe(highest)
  expect(spread.at(-1)).toBe(lowest)
})
