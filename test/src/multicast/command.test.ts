// The text of `multicast list`.
import { expect, test } from 'vitest'
import { terminalOf } from '../../../src/base/terminal.ts'
import { listText } from '../../../src/multicast/command.ts'
import type { RelayReport } from '../../../src/multicast/relay-report.ts'

const REPORT: RelayReport = {
  waiting: null,
  subnet: '10.244.1.0/24',
  bridges: ['cni0'],
  groups: [{ group: '239.255.0.1', isLocal: true, peers: ['10.244.2.0/24'] }],
  peers: [
    { subnet: '10.244.2.0/24', name: 'host2', relay: 'ok' },
    { subnet: '10.244.3.0/24', name: null, relay: 'silent' },
  ],
  areAllPeersListed: true,
  counters: { sent: 0, failed: 0, received: 0, refused: 0 },
}
const textOf = (report: RelayReport) => listText(report, terminalOf({ isTTY: false }, {}))

test('it names the hosts that listen, and a peer without a name by its subnet', () => {
  expect(textOf(REPORT).split('\n')).toEqual([
    'GROUP        HOSTS THAT LISTEN',
    '239.255.0.1  this host, host2',
    '',
    'Peers with a relay: host2',
    'Peers without a relay, or behind a firewall: 10.244.3.0/24',
    '',
  ])
})

test.for([
  [255, []],
  [256, ['host2 has reached the limit']],
] as const)('with %d groups on a peer it warns as needed', ([length, warnings]) => {
  const groups = Array.from({ length }, (_, index) => ({
    group: `239.0.0.${index}`,
    isLocal: false,
    peers: ['10.244.2.0/24'],
  }))
  expect(textOf({ ...REPORT, groups }).match(/^\S+ has reached the limit/gm) ?? []).toEqual(warnings)
})
