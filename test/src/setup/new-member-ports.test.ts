// A member that other hosts do not reach gets no vote.
import { expect, test } from 'vitest'
import { refuseClosedStorePorts, requireConnectedMember } from '../../../src/setup/closed-ports.ts'
import { portFacts } from '../../support/firewall/port-facts.ts'

test('a closed port of this host is refused', () => {
  expect(() => refuseClosedStorePorts(portFacts('-p tcp -m tcp --dport 2479'), 2479)).toThrow('port 2480 is dropped')
  expect(() => refuseClosedStorePorts(portFacts('-p tcp'), 2479)).not.toThrow()
})

test('only a connection to the peer port of this host proves that it is reached', () => {
  const listening = '   0: 00000000:09B0 00000000:0000 0A\n'
  const outbound = '   1: 020200C0:9C40 010200C0:09B0 01\n'
  const inbound = '   2: 020200C0:09B0 010200C0:9C41 01\n'
  expect(() => requireConnectedMember(2479, listening + outbound)).toThrow('TCP port 2480')
  expect(() => requireConnectedMember(2479, listening + inbound)).not.toThrow()
})
