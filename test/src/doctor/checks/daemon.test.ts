// What doctor finds in the status of a daemon, each on a host where one thing is wrong.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { DROP_REASON_NAMES } from '../../../../dataplane/index.ts'
import { hostUnreadable } from '../../../../src/backend/host-conditions.ts'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import { examine } from '../../../../src/doctor/checks/all.ts'
import { dropRemedy } from '../../../../src/doctor/checks/daemon.ts'
import type { Facts } from '../../../../src/doctor/facts.ts'
import { MissingProgramError } from '../../../../src/host/command.ts'
import { conditionStatuses } from '../../../../src/status/condition-status.ts'
import { type Condition, condition } from '../../../../src/status/conditions.ts'
import type { DaemonStatus } from '../../../../src/status/daemon-status.ts'
import {
  expectFinding,
  healthy,
  link,
  links,
  neverRun,
  peer,
  type Row,
  UNREADABLE,
  withNode,
  withoutDaemon,
  withStatus,
} from '../../../support/host/doctor-facts.ts'

/** Packets that have gone out and come in. */
const crossed = (sent: number, received: number) => ({
  'outbound.packets.passed': sent,
  'inbound.packets.passed': received,
})

const later = (name: string, before: number, now: number): Facts =>
  withStatus({ counters: { [name]: before, 'inbound.packets.passed': 9 } }, { laterCounters: { [name]: now } })
const traffic = (sentPackets: number, lastReceived: string | null) =>
  ({
    sentPackets,
    sentBytes: 0,
    receivedPackets: 0,
    receivedBytes: 0,
    lastSent: '2026-03-01T12:00:00Z',
    lastReceived,
  }) as const
const withPeers = (...peers: ReturnType<typeof peer>[]): Facts => withStatus({ peers: peers as never })
const rejected = (reason: string) =>
  withStatus({
    offenders: [{ outerSource: '192.0.2.9', innerSource: '10.9.0.1', reason, packets: 5, lastSeen: 'now' }],
  })
/** As a daemon wrote it that listed no conditions. */
const OF_EARLIER_VERSION = { conditions: undefined } as unknown as Partial<DaemonStatus>
const degraded = (...all: Condition[]) => withStatus({ state: 'degraded', ...conditionStatuses(all) })
const unreadable = (error: Error) => degraded(hostUnreadable('routes', "the kernel's routes", error))
const ended = (last: Partial<DaemonStatus>) => {
  const facts = withoutDaemon()
  return { ...facts, view: { ...facts.view, status: { ...facts.view.status!, ...last } } }
}
const NO_MAC = '00:00:00:00:00:00'

const couldNotRun = (code: string) => {
  const cause = Object.assign(new Error(`spawn ip ${code}`), { code })
  return new FlanneletteError('host-command', '`ip route` could not run', { cause })
}

const ROWS: readonly Row[] = [
  ['daemon', 'no status', neverRun(), 'warning', /there is no status of a daemon/],
  ['daemon', 'gone', withoutDaemon(), 'error', /is gone; its last status is of 2026/],
  ['daemon', 'stopped', ended({ state: 'stopping' }), 'error', /the daemon was stopped; its last/],
  [
    'daemon',
    'not started',
    ended({ state: 'stopping', lease: null }),
    'error',
    /ended before it had a lease; its last/,
  ],
  ['daemon', 'at its end', ended({ state: 'lost' }), 'error', /lost its lease and ended; its last/],
  ['daemon', 'degraded', withStatus({ state: 'degraded' }), 'warning', /is degraded/],
  [
    'daemon',
    'degraded, with the reasons that one of an earlier version gives',
    withStatus({
      ...OF_EARLIER_VERSION,
      state: 'degraded',
      health: {
        ...{ live: true, ready: false, notes: ['no masquerading'] },
        checks: [{ name: 'device', ok: false, about: 'the underlay address is gone' }],
      },
    }),
    'warning',
    /is degraded: the underlay address is gone; no masquerading$/,
  ],
  [
    'daemon',
    'degraded, with its conditions',
    degraded(
      condition('underlay-gone', '192.0.2.1', { interface: 'eth0', address: '192.0.2.1' }),
      condition('peer-silent', '10.244.2.0/24', { publicIp: '192.0.2.2' }),
      condition('store-unreachable', 'etcd', { said: 'refused' }),
    ),
    'warning',
    /is degraded: the underlay address 192\.0\.2\.1 is gone from eth0; the store is unreachable$/,
  ],
  ['daemon', 'that cannot read', unreadable(new Error('x')), 'warning', /is degraded: it cannot read its host$/],
  ['host-view', 'unhindered', healthy(), 'ok', /can read its host/],
  [
    'host-view',
    'a reason',
    unreadable(new Error('`ip -json route show` failed: x')),
    'warning',
    /pid 4711\): device and routes cannot be read.*: `ip -json.* failed: x$/,
  ],
  ['daemon', 'lost', withStatus({ state: 'lost' }), 'error', /is lost/],
  ['api-socket', 'silent', healthy({ apiAnswers: { readable: true, value: false } }), 'warning', /does not answer/],
  ['api-socket', 'not for users', healthy({ apiAnswers: UNREADABLE }), 'unseen', /not permitted/],
  ['network-namespace', 'another one', healthy({ elsewhere: true }), 'error', /pid 4711\) runs in another network/],
  ['state-directory', 'full', healthy({ stateProblem: 'its disk is full' }), 'error', /its disk is full: .* persist/],
  ['drops', 'growing', later('inbound.dropped.unknown-peer', 3, 9), 'warning', /unknown-peer, 6 in .* 9 in all/],
  ['drops', 'of the past', later('inbound.dropped.unknown-peer', 3, 3), 'note', /3 packets were dropped earlier/],
  ['drops', 'not counted', withStatus({ counters: {} }), 'unseen', /does not count/],
  ['drops', 'by the kernel', later('outbound.dropped', 3, 9), 'warning', /outbound kernel, 6 in .* 9 in all/],
  ['drops', 'none by the kernel', withStatus({ counters: { 'inbound.errors': 0 } }), 'ok', /no packets/],
  [
    'drops',
    'not read again',
    withStatus({ counters: { 'inbound.dropped': 3 } }),
    'note',
    /3 .* could not be read again/,
  ],
  [
    'drops',
    'of packets that every host sends',
    later('outbound.dropped.link-local-or-multicast', 3, 9),
    'ok',
    /no packets/,
  ],
  [
    'silence',
    'one peer',
    withPeers(peer(2), peer(3, { traffic: traffic(101, null) })),
    'warning',
    /packets are sent to 192\.0\.2\.3 .* 101 so far/,
  ],
  [
    'silence',
    'since half a minute',
    withPeers(peer(3, { traffic: traffic(900, '2026-03-01T11:59:29Z') })),
    'warning',
    /since 2026-03-01T11:59:29Z/,
  ],
  ['silence', 'as the daemon judges it', withPeers(peer(3, { state: 'no-answer' })), 'warning', /192\.0\.2\.3/],
  [
    'silence',
    'not for long',
    withPeers(peer(3, { traffic: traffic(900, '2026-03-01T11:59:31Z') })),
    'ok',
    /are sent and received/,
  ],
  [
    'silence',
    'hardly anything sent',
    withPeers(peer(3, { traffic: traffic(100, null) })),
    'ok',
    /are sent and received/,
  ],
  ['silence', 'all of them', withStatus({ counters: crossed(200, 0) }), 'warning', /200 packets/],
  ['silence', 'nothing yet', withStatus({ counters: crossed(2, 0) }), 'ok', /no packet received yet, 2 packets sent/],
  ['silence', 'not counted', withStatus({ counters: {} }), 'unseen', /does not count/],
  [
    'peers',
    'one left out',
    withStatus({ leftOut: [{ subnet: '10.244.5.0/24', publicIp: '192.0.2.5', reason: 'no-mac', detail: 'none' }] }),
    'warning',
    /192\.0\.2\.5 .* is not used: no-mac/,
  ],
  [
    'peers',
    'thousands in conflict',
    withStatus({ conflicts: Array.from({ length: 3000 }, (_, index) => `a and ${index}`) }),
    'warning',
    /and 2992 more of this kind/,
  ],
  ['peers', 'leases in conflict', withStatus({ conflicts: ['a and b'] }), 'warning', /leases conflict: a and b/],
  ['peers', 'pending', withStatus({ pendingPeers: 2 }), 'warning', /2 peers are pending/],
  ['offenders', 'an unknown source', rejected('unknown-peer'), 'warning', /5 packets from 192\.0\.2\.9/],
  ['offenders', 'a node that forwards', rejected('inner-source-spoofed'), 'warning', /inner-source-spoofed/],
  [
    'offenders',
    'no source is checked',
    withStatus({ dataplane: 'kernel' }),
    'note',
    /kernel dataplane checks no source/,
  ],
  ['duplicate-identity', 'a cloned MAC', withPeers(peer(2, { vtepMac: '0a:00:00:00:00:01' })), 'error', /MAC 0a/],
  [
    'duplicate-identity',
    'one address twice',
    withPeers(peer(2), peer(3, { publicIp: '192.0.2.2' })),
    'error',
    /has the leases/,
  ],
  [
    'duplicate-identity',
    'our MAC on another device',
    healthy({ links: links(link('eth1', { address: '0a:00:00:00:00:01' })) }),
    'error',
    /eth1 has the VTEP's MAC/,
  ],
  [
    'duplicate-identity',
    'a tunnel without MACs',
    { ...withNode({ mac: NO_MAC, vni: 0 }), links: links(link('lo', { address: NO_MAC })) },
    'ok',
    /are unique/,
  ],
]

test.each(ROWS)('%s: %s', (id, _what, facts, severity, message) => expectFinding(id, facts, severity, message))

test.each([
  [new MissingProgramError('ip'), /Debian: iproute2.*\/proc\/\d+\/environ/],
  [couldNotRun('EACCES'), /check that the daemon may run `ip`/],
  [couldNotRun('EMFILE'), /raise LimitNOFILE=/],
  [Object.assign(new Error('EMFILE: too many open files'), { code: 'EMFILE' }), /raise LimitNOFILE=/],
  [new Error('`ip -json route show` failed: Dump terminated'), /nsenter -t \d+ -n ip -json route show/],
])('a daemon that cannot read its host is told with what helps: %s', (cause, remedy) => {
  const [finding] = examine(unreadable(cause)).filter(({ check }) => check === 'host-view')
  expect(finding?.remedy).toMatch(remedy)
})

test('whether a daemon of an earlier version can read its host is not known', () => {
  expect(examine(withStatus(OF_EARLIER_VERSION)).filter(({ check }) => check === 'host-view')).toEqual([])
})

test('each cause of silence comes with a way to tell it apart (firewall, hypervisor, port, MTU)', () => {
  const [finding] = examine(withStatus({ counters: crossed(200, 0) })).filter(({ check }) => check === 'silence')
  expect(finding?.remedy).toMatch(
    /firewall: .*tcpdump.*; hypervisor .*nc -u 192\.0\.2\.2 8472.*; another port.*; MTU: flannelette ping/,
  )
})

test('each reason of drops leads to its row in the docs, those with a cause outside the daemon also to what to do', () => {
  const page = readFileSync('docs/troubleshooting.md', 'utf8')
  for (const reason of DROP_REASON_NAMES) {
    const anchor = /docs\/troubleshooting\.md#([\w-]+) explains it$/.exec(dropRemedy(reason))?.[1]
    expect(page).toContain(`<a id="${anchor}">`)
  }
  expect(dropRemedy('inner-destination-mac')).toMatch(
    /^peers have another MAC of this node: .*restart the daemon; docs/,
  )
})
