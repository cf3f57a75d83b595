// The warning of a first host that has taken over a store whose hub was the previous first host.
import { expect, test } from 'vitest'
import { replacedHubWarning } from '../../../../src/setup/hosts/lost-hub.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'
import { wireguardLease } from '../../../support/host/wireguard-leases.ts'

const OWN = { subnet: '10.244.3.0/24', name: 'spare', address: '192.0.2.3', formerAddress: '192.0.2.1' }
const NODES = ['vps', 'other', null].map((name, index) => {
  return { lease: wireguardLease(index + 1), name, record: null, admitted: null }
})

test.each([
  ['vps', true],
  ['192.0.2.1', true],
  ['gone', true],
  ['other', false],
  ['spare', false],
])('with the hub %s, the command for a new hub is printed: %s', (Hub, isPrinted) => {
  const config = JSON.stringify({ Network: '10.244.0.0/16', Backend: { Type: 'wireguard', Hub } })
  const commands = commandsOfSteps(replacedHubWarning(config, OWN, NODES))
  expect(commands).toEqual(isPrinted ? ['flannelette network set Backend.Hub=192.0.2.3'] : [])
})
