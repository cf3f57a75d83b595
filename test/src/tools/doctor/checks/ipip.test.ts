// The checks of a node with the backend `ipip`.
import { expect, test } from 'vitest'
import type { DaemonStatus } from '../../../../../src/model/status/daemon-status.ts'
import { examine } from '../../../../../src/tools/doctor/checks/all.ts'
import type { Facts } from '../../../../../src/tools/doctor/facts.ts'
import {
  findingsOf,
  iptables,
  link,
  links,
  readable,
  status,
  withStatus,
} from '../../../../support/commands/doctor-facts.ts'
import { commandsOfSteps } from '../../../../support/commands/remedy-steps.ts'

const BARE = { module: 'absent', hasTunnel4: false, mayOpenRawSockets: readable(true) } as const

function ipipHost(facts: Partial<Facts> = {}, more: Partial<DaemonStatus> = {}): Facts {
  const node = { ...status().node!, device: 'flannel.ipip', vni: 0, port: 0, mac: '00:00:00:00:00:00', mtu: 1480 }
  return withStatus({ node, outerDf: 'set', ...more }, { ipip: BARE, ...facts })
}

const linesOf = (id: string, facts: Facts) => findingsOf(id, facts).map((one) => `${one.severity}: ${one.message}`)

test('no check is about VXLAN or a UDP port, and the MTU is judged with an overhead of 20 bytes', () => {
  const checks = examine(ipipHost()).map(({ check }) => check)
  expect(checks.filter((check) => /vxlan|vtep|port-owner|udp-segments/.test(check))).toEqual([])
  expect(linesOf('mtu', ipipHost())).toEqual(['ok: MTU 1480 = underlay 1500 − overhead 20'])
})

test.each([
  ['-p ipencap', 'ok'],
  ['-p ipv4', 'ok'],
  ['-p 4', 'ok'],
  ['-p udp', 'error'],
  // Protocol 94 in /etc/protocols.
  ['-p ipip', 'error'],
])('a firewall that accepts only %s: %s', (match, severity) => {
  const [finding] = findingsOf('firewall-port', ipipHost(iptables(':INPUT DROP', `-A INPUT ${match} -j ACCEPT`)))
  expect(finding!.severity).toBe(severity)
  if (severity === 'ok') expect(finding!.message).toBe('the firewall accepts IP protocol 4 from and to peers')
  else expect(commandsOfSteps(finding)).toEqual(['iptables -A INPUT -i eth0 -s 192.0.2.0/24 -p 4 -j ACCEPT'])
})

test('the modules are reported: a faster device, and the errors that tunnel4 sends', () => {
  expect(linesOf('ipip-module', ipipHost())).toEqual(['note: the kernel has no ipip; raw sockets need none'])
  const loaded = { ipip: { ...BARE, module: 'present', hasTunnel4: true } } as const
  expect(linesOf('ipip-module', ipipHost(loaded))).toEqual([
    expect.stringMatching(/^note: .* faster than the userspace dataplane/),
    expect.stringMatching(/^note: the module tunnel4 is loaded: .*"port unreachable"/),
  ])
  expect(linesOf('ipip-module', ipipHost(loaded, { dataplane: 'kernel' }))).toEqual([
    'ok: the kernel can make ipip devices',
  ])
})

test('only the userspace dataplane needs CAP_NET_RAW', () => {
  const without = { ipip: { ...BARE, mayOpenRawSockets: readable(false) } }
  expect(linesOf('raw-sockets', ipipHost())).toEqual(['ok: the daemon has CAP_NET_RAW'])
  expect(linesOf('raw-sockets', ipipHost(without))).toEqual([expect.stringMatching(/^error: .* no CAP_NET_RAW/)])
  expect(linesOf('raw-sockets', ipipHost(without, { dataplane: 'kernel' }))).toEqual([])
})

test.each([
  ['error', ['UP'], { local: 'any', remote: 'any' }],
  ['error', ['UP'], { local: '192.0.2.1', remote: '192.0.2.2' }],
  ['ok', [], { local: 'any', remote: 'any' }],
  ['ok', ['UP'], { local: '198.51.100.1', remote: 'any' }],
  ['ok', ['UP'], { local: '192.0.2.1', remote: '198.51.100.9' }],
])('another ipip device is %s with the flags %j and %j', (severity, flags, info_data) => {
  const facts = ipipHost(links(link('tunl0', { flags, linkinfo: { info_kind: 'ipip', info_data } })))
  expect(findingsOf('ipip-devices', facts)).toMatchObject([{ severity }])
})
