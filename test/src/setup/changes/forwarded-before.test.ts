// What a firewall lets a host forward before `init` or `join`.
import { expect, test } from 'vitest'
import { iptablesChains, parseIptablesSave } from '../../../../src/host/firewall/verdict/iptables-save.ts'
import { forwardedByFirewall } from '../../../../src/setup/changes/forwarded-before.ts'

const LINKS = Object.entries({ eth0: '192.0.2.1', wg0: '10.8.0.1', docker0: '172.17.0.1' }).map(([ifname, local]) => ({
  ifname,
  addr_info: [{ local, scope: 'global' }],
}))
const DOCKER = ['-i docker0 -j ACCEPT', '-d 172.17.0.2/32 -o docker0 -p tcp -m tcp --dport 80 -j ACCEPT']

function forwarded(policy: string, rules: readonly string[]) {
  const text = ['*filter', `:FORWARD ${policy} [0:0]`, ...rules.map((rule) => `-A FORWARD ${rule}`), 'COMMIT', '']
  const chains = iptablesChains(parseIptablesSave(text.join('\n'), 'iptables', 'ipv4'))
  return forwardedByFirewall('ipv4', LINKS, { chains, bridges: [], unread: [] })
}

test('a host without a filter stays a router', () => {
  expect(forwarded('ACCEPT', DOCKER)).toBe('everything')
})

test("a host with Docker's policy has forwarded nothing", () => {
  expect(forwarded('DROP', DOCKER)).toEqual([])
})

test('a path that the owner has opened beside that policy stays, even if it is for one port', () => {
  const rules = [...DOCKER, '-i wg0 -o eth0 -p udp -m udp --dport 53 -j ACCEPT']
  expect(forwarded('DROP', rules)).toEqual([{ inputDevice: 'wg0', outputDevice: 'eth0' }])
})
