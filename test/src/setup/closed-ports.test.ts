// Which ports a node and its member need, and for which hosts.

import { expect, test } from 'vitest'
import { closedPortsOf } from '../../../src/setup/closed-ports.ts'
import { commandsOfSteps } from '../../support/commands/remedy-steps.ts'
import { portFacts } from '../../support/firewall/port-facts.ts'

test('rules that name an earlier address of the host get successors that name none', () => {
  expect(closedPortsOf(portFacts('-d 192.0.2.99/32'), 2479).flatMap(commandsOfSteps)).toEqual([
    'iptables -A INPUT -i eth0 -s 192.0.2.0/24 -p udp --dport 8472 -j ACCEPT',
    'iptables -A INPUT -i eth0 -s 192.0.2.0/24 -p tcp --dport 2479 -j ACCEPT',
    'iptables -A INPUT -i eth0 -s 192.0.2.0/24 -p tcp --dport 2480 -j ACCEPT',
  ])
})

test('only other members need the second port of the store', () => {
  expect(closedPortsOf(portFacts('-p udp', '-p tcp -m tcp --dport 2479', '-s 192.0.2.2/32'), 2479)).toEqual([])
})

test('a rule for one peer leaves the tunnel closed to a later one', () => {
  const [closed] = closedPortsOf(portFacts('-s 192.0.2.2/32'), null)
  expect(closed!.cause).toContain('UDP from 192.0.2.3 ')
})
