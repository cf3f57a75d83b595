// The rules for the closed ports of a benchmark open those ports, and no others.

import { expect, test } from 'vitest'
import { remedyText } from '../../../../src/base/remedy.ts'
import { CLIENT_PORTS, closedBenchPorts, serverPorts } from '../../../../src/bench/two-machines/closed-ports.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'
import { savedRules } from '../../../support/firewall/described-host.ts'

const ARRIVAL = { local: '192.0.2.2', peer: '192.0.2.1', device: 'eth0' }

test.each([
  [5300, [':INPUT ACCEPT [0:0]'], []],
  [5300, [':INPUT DROP [0:0]'], ['tcp --dport 5300:5306', 'udp --dport 5299:5301']],
  [80, [':INPUT DROP [0:0]', '-A INPUT -p udp -j ACCEPT'], ['tcp --dport 80', 'tcp --dport 5301:5306']],
  [5300, [':INPUT ACCEPT [0:0]', '-A INPUT -p tcp -m tcp --dport 5305 -j DROP'], ['tcp --dport 5305']],
])('a server on port %d behind %j', (port, rules, matches) => {
  const closed = closedBenchPorts(serverPorts(port), ARRIVAL, savedRules('ipv4', ...rules))
  expect(closed.flatMap(commandsOfSteps)).toEqual(
    matches.map((match) => expect.stringMatching(`-s 192.0.2.1 .*${match} `)),
  )
})

test.each([
  ['32768:60999', 5300],
  ['61001:63999', 5299],
])('a firewall that admits UDP from the ports %s closes the tunnel on port %d', (ports, closed) => {
  const ruleset = savedRules('ipv4', ':INPUT DROP [0:0]', `-A INPUT -p udp -m udp --sport ${ports} -j ACCEPT`)
  expect(closedBenchPorts(CLIENT_PORTS, ARRIVAL, ruleset).map(remedyText)).toEqual([
    expect.stringContaining(` -p udp --dport ${closed} -j ACCEPT`),
  ])
})
