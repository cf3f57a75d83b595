// Settings of the kernel that stop the packets of pods, as conditions.

import { expect, test } from 'vitest'
import type { LocalNode } from '../../../../../src/daemon/backend/node.ts'
import { ForwardingCheck } from '../../../../../src/daemon/node/pods/forwarding-check.ts'
import { condition, remedyOf } from '../../../../../src/model/status/conditions.ts'
import { commandsOfSteps } from '../../../../support/commands/remedy-steps.ts'
import { IPV4_NETWORK, IPV6_NETWORK, localNodeWith } from '../../../../support/host/local-vtep.ts'

const NODE = localNodeWith({ networks: [IPV4_NETWORK, IPV6_NETWORK] })
const ofDevice = (name: string) => `net/ipv4/conf/${name}/forwarding`
const IPV4 = 'net/ipv4/ip_forward'
const IPV6 = 'net/ipv6/conf/all/forwarding'

/** The subjects of the conditions on a host whose other forwarding settings are 1. */
function closedWith(zeros: readonly string[], node: LocalNode = NODE, bridges = ['cni0']): string[] {
  const read = (path: string) => (zeros.includes(path) || path.endsWith('force_forwarding') ? '0' : '1')
  return new ForwardingCheck(node, read).conditions(bridges).map(({ code, subject }) => `${code} ${subject}`)
}

test.each([
  [[], []],
  [[IPV4, ofDevice('flannel.1'), ofDevice('cni0')], ['forwarding-off net.ipv4.ip_forward']],
  [[IPV6], ['forwarding-off net.ipv6.conf.all.forwarding']],
  [[ofDevice('flannel.1')], ['forwarding-off net.ipv4.conf.flannel/1.forwarding']],
  [[ofDevice('cni0')], ['forwarding-off net.ipv4.conf.cni0.forwarding']],
  [[ofDevice('eth0')], []],
  [[IPV4], []],
])('with %j off the conditions are %j', (zeros, expected) => {
  expect(closedWith(zeros)).toEqual(expected)
})

test('the underlay interface counts where peers send without a tunnel', () => {
  const closed = closedWith([ofDevice(NODE.underlayInterface)], { ...NODE, directRouting: true })
  expect(closed).toEqual([`forwarding-off net.ipv4.conf.${NODE.underlayInterface}.forwarding`])
})

test('a family that the node does not carry does not count', () => {
  expect(closedWith([IPV6], localNodeWith({ networks: [IPV4_NETWORK] }))).toEqual([])
})

test('a setting that cannot be read is not taken as on', () => {
  const denied = () => {
    throw Object.assign(new Error('permission denied'), { code: 'EACCES' })
  }
  expect(new ForwardingCheck(NODE, denied).conditions([])).toMatchObject([{ code: 'check-failed' }])
  expect(new ForwardingCheck(NODE, () => undefined).conditions([])[0]).toMatchObject({ code: 'check-failed' })
})

test('the log suggests no bare command for IPv6, which would end the routes of router advertisements', () => {
  const off = condition('forwarding-off', 'net.ipv6.conf.all.forwarding', { family: 'IPv6', cause: 'it is 0' })
  expect(commandsOfSteps(remedyOf(off))).toEqual(['flannelette doctor'])
})
