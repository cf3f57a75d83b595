// What the addresses of Nodes say about a silent tunnel.
import { expect, test } from 'vitest'
import { remedyText } from '../../../../src/base/remedy.ts'
import type { LinkInfo } from '../../../../src/host/ip.ts'
import {
  type AddressFacts,
  ownAddressFinding,
  peerAddressFinding,
} from '../../../../src/tools/doctor/node-addresses.ts'
import { remedyMatching, remedyWithCommands } from '../../../support/commands/remedy-steps.ts'

function link(ifname: string, local: string): LinkInfo {
  return {
    ifindex: 2,
    ifname,
    mtu: 1500,
    flags: ['UP'],
    addr_info: [{ family: 'inet', local, prefixlen: 24, scope: 'global' }],
  }
}

const node = (nodeName: string, publicIp: string, ...nodeAddresses: string[]) => ({ nodeName, publicIp, nodeAddresses })
const FACTS: AddressFacts = {
  links: [link('eth0', '10.0.3.1'), link('eth1', '192.0.2.1')],
  own: node('node1', '192.0.2.1'),
  program: 'flanneld',
  answering: [],
}
const ON_ETH0: AddressFacts = { ...FACTS, own: node('node1', '10.0.3.1', '192.0.2.1') }

test('a node on the wrong interface learns the right one', () => {
  const silent = [node('node2', '192.0.2.2')]
  expect(ownAddressFinding(silent, ON_ETH0)).toMatchObject({
    message: 'this node publishes 10.0.3.1 of eth0, but its Node has the address 192.0.2.1 of eth1',
    remedy: remedyMatching(/node1 \S+node-public-ip=192.0.2.1`.* --iface eth1/),
  })
  expect(remedyText(ownAddressFinding(silent, { ...ON_ETH0, program: 'k3s' })?.remedy)).toContain(
    '--flannel-iface eth1',
  )
})

test('a node behind NAT learns the annotation, unless its peers are private too', () => {
  const facts = { ...FACTS, own: node('node1', '10.0.3.1', '10.0.3.1', '203.0.113.1') }
  expect(remedyText(ownAddressFinding([node('node2', '198.51.100.2')], facts)?.remedy)).toContain(
    'public-ip-overwrite=203.0.113.1',
  )
  expect(ownAddressFinding([node('node2', '10.0.4.2')], facts)).toBeNull()
})

test.each([
  ['on the wrong interface', ['10.0.4.2', '192.0.2.2'], ['192.0.2.2'], 'error', 'node-public-ip=192.0.2.2'],
  ['on the wrong interface, or down', ['10.0.4.2', '192.0.2.2'], [], 'warning', 'If that node is up'],
  ['behind NAT', ['10.0.4.2', '10.0.4.2', '203.0.113.2'], ['203.0.113.2'], 'error', 'public-ip-overwrite=203.0.113.2'],
  ['behind NAT, without an ExternalIP', ['10.0.4.2'], [], 'warning', 'public-ip-overwrite=ADDRESS'],
])('a peer %s', (_, [published, ...ofNode], answering, severity, remedy) => {
  const finding = peerAddressFinding(node('node2', published!, ...ofNode), { ...FACTS, answering })
  expect(finding).toMatchObject({ severity, remedy: remedyMatching(remedy) })
})

test.each([
  ['a peer that is down', []],
  ['a closed port', ['10.0.3.2', '192.0.2.2']],
])('a separate network for the overlay is not blamed for %s', (_, answering) => {
  const peer = node('node2', '10.0.3.2', '192.0.2.2')
  expect(ownAddressFinding([peer], ON_ETH0)).toBeNull()
  expect(peerAddressFinding(peer, { ...ON_ETH0, answering })).toBeNull()
})

test('an outdated overwrite is named on both sides, because no choice of an interface would help', () => {
  const outdated = { ...node('node2', '192.0.2.77', '192.0.2.2'), hasAddressOverwrite: true } as const
  const remedy = remedyWithCommands('kubectl annotate node node2 flannel.alpha.coreos.com/public-ip-overwrite-')
  expect(peerAddressFinding(outdated, { ...FACTS, answering: ['192.0.2.2'] })).toMatchObject({
    severity: 'error',
    remedy,
  })
  expect(ownAddressFinding([FACTS.own], { ...FACTS, own: outdated })).toMatchObject({ severity: 'warning', remedy })
})
