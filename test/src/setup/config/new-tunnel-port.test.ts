// The check of firewalls before the tunnel gets another port.

import { expect, test } from 'vitest'
import { decodeBackend } from '../../../../src/config/decode-backend.ts'
import { parseNetworkConfig } from '../../../../src/config/network-config.ts'
import { checkNewTunnelPort, type PortCheck } from '../../../../src/setup/config/new-tunnel-port.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'
import { portFacts } from '../../../support/firewall/port-facts.ts'

function check(Type: string, ...accepted: string[]): Promise<PortCheck> {
  const backend = decodeBackend(parseNetworkConfig(JSON.stringify({ Network: '10.244.0.0/16', Backend: { Type } })))
  return checkNewTunnelPort(portFacts(...accepted), backend, async (host) =>
    host === '192.0.2.2' ? 'refused' : 'silent',
  )
}

test.each([
  ['wireguard', '-s 192.0.2.0/24 -p udp --dport 51820 '],
  ['ipip', '-s 192.0.2.0/24 -p 4 '],
])('%s gets a warning with the rule while this host drops it', async (type, rule) => {
  expect(await check(type)).toMatchObject({
    warnings: expect.arrayContaining([remedyMatching(rule)]),
    isClosedHere: true,
  })
})

test('a peer that drops the probe is named', async () => {
  expect(await check('wireguard', '-p udp')).toEqual({
    warnings: [expect.stringContaining('1 host: 192.0.2.3 (UDP 51820).')],
    isClosedHere: false,
    isClosedAtPeer: true,
    strandsPeer: false,
  })
})

test.each(['vxlan', 'host-gw'])('%s needs no new port', async (type) => {
  expect(await check(type)).toEqual({ warnings: [], isClosedHere: false, isClosedAtPeer: false, strandsPeer: false })
})

test('hosts that open the port by themselves predict no outage, and the others still do', async () => {
  const config = parseNetworkConfig('{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan","Port":4789}}')
  const checkWith = (...peers: string[]) =>
    checkNewTunnelPort(portFacts(), decodeBackend(config), async () => 'silent', { isHere: true, peers })
  expect(await checkWith('192.0.2.2', '192.0.2.3')).toMatchObject({
    warnings: [expect.stringContaining('open UDP port 4789 there first')],
    isClosedHere: false,
    isClosedAtPeer: false,
  })
  expect(await checkWith('192.0.2.2')).toMatchObject({ isClosedAtPeer: true })
})
