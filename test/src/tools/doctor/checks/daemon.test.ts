// What doctor finds in the status of a daemon, each on a host where one thing is wrong.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { DROP_REASON_NAMES } from '../../../../../dataplane/index.ts'
import { FlanneletteError } from '../../../../../src/base/errors.ts'
import { remedyText } from '../../../../../src/base/remedy.ts'
import { hostUnreadable } from '../../../../../src/daemon/backend/host-conditions.ts'
import { MissingProgramError } from '../../../../../src/host/command.ts'
import { conditionStatuses } from '../../../../../src/model/status/condition-status.ts'
import { type Condition, condition } from '../../../../../src/model/status/conditions.ts'
import type { DaemonStatus } from '../../../../../src/model/status/daemon-status.ts'
import { dropRemedy } from '../../../../../src/tools/doctor/checks/drops.ts'
import type { Facts } from '../../../../../src/tools/doctor/facts.ts'
import {
  findingsOf,
  healthy,
  link,
  links,
  neverRun,
  peer,
  readable,
  testCheck,
  UNREADABLE,
  withNode,
  withoutDaemon,
  withPeers,
  withStatus,
} from '../../../../support/commands/doctor-facts.ts'
import { commandsOfSteps } from '../../../../support/commands/remedy-steps.ts'

const later = (name: string, before: number, now: number): Facts =>
  withStatus({ counters: { [name]: before, 'inbound.packets.passed': 9 } }, { laterCounters: { [name]: now } })
const rejected = (reason: string) =>
  withStatus({
    offenders: [{ outerSource: '192.0.2.9', innerSource: '10.9.0.1', reason, packets: 5, lastSeen: 'now' }],
  })
const degraded = (...all: Condition[]) => withStatus({ state: 'degraded', ...conditionStatuses(all) })
const unreadable = (error: Error) => degraded(hostUnreadable('routes', "the kernel's routes", error))
const ended = (last: Partial<DaemonStatus>) => withoutDaemon({ view: { ...withStatus(last).view, alive: false } })
const NO_MAC = '00:00:00:00:00:00'

const couldNotRun = (code: string) => {
  const cause = Object.assign(new Error(`spawn ip ${code}`), { code })
  return new FlanneletteError('host-command', '`ip route` could not run', { cause })
}

const STARTING = [condition('node-not-running', 'node', { stage: 'starting' }), condition('lease-missing', 'lease', {})]

testCheck('daemon', [
  [
    'names its state once',
    withStatus({ state: 'starting', ...conditionStatuses(STARTING) }),
    'error',
    /^the daemon is starting: this node has no lease yet$/,
  ],
  ['no status', neverRun(), 'unseen', /there is no status of a daemon/],
  ['gone', withoutDaemon(), 'error', /is gone; its last status is from 2026/],
  ['stopped', ended({ state: 'stopping' }), 'error', /the daemon was stopped; its last/],
  ['not started', ended({ state: 'stopping', lease: null }), 'error', /exited before it had a lease; its last/],
  ['ended without its lease', ended({ state: 'lost' }), 'error', /lost its lease and exited; its last/],
  ['degraded', withStatus({ state: 'degraded' }), 'warning', /is degraded/],
  [
    'degraded, with its conditions',
    degraded(
      condition('underlay-gone', '192.0.2.1', { interface: 'eth0', address: '192.0.2.1' }),
      condition('peer-silent', '10.244.2.0/24', { publicIp: '192.0.2.2' }),
      condition('store-unreachable', 'etcd', { cause: 'refused', remedy: null }),
    ),
    'warning',
    /is degraded: eth0 is down or has lost its address 192\.0\.2\.1; the store is unreachable$/,
  ],
  ['that cannot read', unreadable(new Error('x')), 'warning', /is degraded: it cannot read its host$/],
  ['lost', withStatus({ state: 'lost' }), 'error', /has lost its lease/],
])

testCheck('host-view', [
  ['unhindered', healthy(), 'ok', /can read its host/],
  [
    'a reason',
    unreadable(new Error('`ip -json route show` failed: x')),
    'warning',
    /pid 4711\): the daemon cannot read its device and routes.*: `ip -json.* failed: x$/,
  ],
])

testCheck('api-socket', [
  ['silent', { apiAnswers: readable(false) }, 'error', /does not answer/],
  ['not for users', { apiAnswers: UNREADABLE }, 'unseen', /not permitted/],
])

testCheck('network-namespace', [
  ['another one', { inOtherNamespace: true }, 'error', 'pid 4711) runs in another network'],
])

testCheck('state-directory', [['full', { stateProblem: 'its disk is full' }, 'error', /its disk is full: .* persist/]])

testCheck('checksums', [
  ['wrong now', later('inbound.checksum.bad', 3, 9), 'warning', /^9 packets arrived with a wrong TCP or UDP checksum/],
  ['wrong in the past', later('inbound.checksum.bad', 3, 3), 'note', /^3 packets .* none just now/],
])

testCheck('drops', [
  ['growing', later('inbound.dropped.unknown-peer', 3, 9), 'warning', /unknown-peer, 6 in .* 9 in all/],
  [
    'of the past',
    later('inbound.dropped.unknown-peer', 3, 3),
    'note',
    /3 packets were dropped earlier \(3 unknown-peer\)/,
  ],
  ['not counted', withStatus({ counters: {} }), 'unseen', /does not count/],
  ['by the kernel', later('outbound.dropped', 3, 9), 'warning', /outbound kernel, 6 in .* 9 in all/],
  ['none by the kernel', withStatus({ counters: { 'inbound.errors': 0 } }), 'ok', /no packets/],
  ['not read again', withStatus({ counters: { 'inbound.dropped': 3 } }), 'unseen', /3 .* could not be read again/],
  ['that slow a transfer down', later('inbound.dropped.standing-queue', 3, 9), 'ok', /normal .*\(9 standing-queue\)/],
  ['of packets that every host sends', later('outbound.dropped.link-local-or-multicast', 3, 9), 'ok', /only normal/],
])

testCheck('silence', [
  ['as the daemon judges it', withPeers(peer(3, { state: 'no-answer' })), 'warning', '192.0.2.3'],
  ['an idle peer', withPeers(peer(3, { state: 'idle' })), 'ok', 'no peer'],
])

testCheck('peers', [
  [
    'one left out',
    withStatus({ leftOut: [{ subnet: '10.244.5.0/24', publicIp: '192.0.2.5', reason: 'no-mac', detail: 'none' }] }),
    'warning',
    /192\.0\.2\.5 .* is not used: no-mac/,
  ],
  [
    'thousands in conflict',
    withStatus({ conflicts: Array.from({ length: 3000 }, (_, index) => `a and ${index}`) }),
    'warning',
    /and 2992 more of this kind/,
  ],
  ['leases in conflict', withStatus({ conflicts: ['a and b'] }), 'warning', /leases conflict: a and b/],
  ['pending', withStatus({ pendingPeers: 2 }), 'warning', /2 peers are pending/],
])

testCheck('offenders', [
  ['an unknown source', rejected('unknown-peer'), 'warning', '5 packets from 192.0.2.9'],
  ['a node that forwards', rejected('inner-source-spoofed'), 'warning', /inner-source-spoofed/],
  ['no source is checked', withStatus({ dataplane: 'kernel' }), 'note', /kernel dataplane checks no source/],
])

testCheck('duplicate-identity', [
  ['a cloned MAC', withPeers(peer(2, { vtepMac: '0a:00:00:00:00:01' })), 'error', /MAC 0a/],
  ['one address twice', withPeers(peer(2), peer(3, { publicIp: '192.0.2.2' })), 'error', /has the leases/],
  [
    'our MAC on another device',
    links(link('eth1', { address: '0a:00:00:00:00:01' })),
    'error',
    /eth1 has the same MAC as the overlay device flannel.1/,
  ],
  [
    'a tunnel without MACs',
    { ...withNode({ mac: NO_MAC, vni: 0 }), ...links(link('lo', { address: NO_MAC })) },
    'ok',
    /are unique/,
  ],
])

test.each([
  [new MissingProgramError('ip'), /iproute2.*\/proc\/\d+\/environ/],
  [couldNotRun('EACCES'), /command -v ip/],
  [couldNotRun('EMFILE'), /LimitNOFILE=/],
  [Object.assign(new Error('EMFILE: too many open files'), { code: 'EMFILE' }), /LimitNOFILE=/],
  [new Error('`ip -json route show` failed: Dump terminated'), /nsenter -t \d+ -n ip -json route show/],
])('a daemon that cannot read its host gets a remedy: %s', (cause, remedy) => {
  const [finding] = findingsOf('host-view', unreadable(cause))
  expect(remedyText(finding?.remedy)).toMatch(remedy)
})

test.each([
  ['10.244.2.7', /^10.244.2.7 belongs to peer 192.0.2.2, .* NAT.*--public-ip \S+ --iface 192.0.2.2\.$/],
  ['10.9.0.1', /block 192\.0\.2\.99/],
])('an unknown source that carries packets of %s: %s', (innerSource, remedy) => {
  const source = { outerSource: '192.0.2.99', innerSource, reason: 'unknown-peer', packets: 5, lastSeen: 'now' }
  const [finding] = findingsOf('offenders', withStatus({ offenders: [source], peers: [peer(2)] }))
  expect(remedyText(finding?.remedy)).toMatch(remedy)
})

test('each reason of drops leads to its row in the docs, those with a cause outside the daemon also to what to do', () => {
  const page = readFileSync('docs/troubleshooting/dataplane.md', 'utf8')
  for (const reason of DROP_REASON_NAMES) {
    const anchor = /docs\/troubleshooting\/dataplane\.md#([\w-]+) for an explanation/.exec(
      remedyText(dropRemedy(reason)),
    )?.[1]
    expect(page).toContain(`<a id="${anchor}">`)
  }
  expect(remedyText(dropRemedy('inner-destination-mac'))).toMatch(/outdated MAC .*Check the sender.* docs/)
})

test('the remedy for a lease with the own WireGuard key deletes no lease: it may be that of the original', () => {
  const leftOut = [{ subnet: '10.244.5.0/24', publicIp: '192.0.2.5', reason: 'own-key', detail: 'it has our key' }]
  const finding = findingsOf('peers', healthy(withStatus({ leftOut }))).find(({ message }) => /own-key/.test(message))
  expect(finding?.remedy).toContain('delete the WireGuard key file')
})

test('a node that has gone back is told how to end that, and does not blame the peers that have changed', () => {
  const conditions = conditionStatuses([
    condition('change-failed', 'node', { cause: 'the program `wireguard-go` is missing' }),
    condition('config-changed', 'config', { changes: 'Backend.Type: vxlan → wireguard', remedy: 'restart the daemon' }),
  ])
  const changed = {
    subnet: '10.244.2.0/24',
    publicIp: '192.0.2.2',
    reason: 'incompatible-backend',
    detail: 'wireguard',
  }
  const facts = withStatus({ state: 'degraded', ...conditions, leftOut: [changed] })
  expect(remedyText(findingsOf('daemon', facts)[0]?.remedy)).toMatch(/^Fix the cause.*flannelette network undo/)
  expect(remedyText(findingsOf('peers', facts)[0]?.remedy)).toMatch(/does not use the store's current network config/)
})

test('a host with a new disk and its peers are told how it gets its old subnet back', () => {
  const leftOut = [{ subnet: '10.244.5.0/24', publicIp: '192.0.2.1', reason: 'own-address', detail: '' }]
  const facts = withStatus({ setupRole: 'joined', leftOut, peers: [peer(2), peer(3, { publicIp: '192.0.2.2' })] })
  expect(commandsOfSteps(findingsOf('peers', facts)[0])).toEqual([
    'flannelette join --same-host',
    'flannelette remove-node 10.244.5.0/24',
  ])
  expect(remedyText(findingsOf('duplicate-identity', facts)[0]?.remedy)).toMatch(/join --same-host.*remove-node SUBNET/)
})

test.each([{}, { setupRole: 'joined' } as const])(
  "a peer with the other default of flannel's versions keeps its lease (%j)",
  (role) => {
    const ofUdp = { ...peer(2), backendType: '', reason: 'incompatible-backend', detail: 'incompatible: udp or alloc' }
    const remedy = remedyText(findingsOf('peers', withStatus({ ...role, leftOut: [ofUdp] }))[0]?.remedy)
    expect(remedy).toContain('flannelette network set Backend.Type=')
    expect(remedy).not.toMatch(/delete|remove/i)
  },
)
