// What doctor says of the interface below the tunnel: sizes, offloads, port, and who may reach it.
import { expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import type { Facts } from '../../../../../src/tools/doctor/facts.ts'
import {
  address,
  bridge,
  briefSurvey,
  findingsOf,
  healthy,
  link,
  links,
  neverRun,
  peer,
  peerRow,
  readable,
  routesOf,
  testCheck,
  tun,
  UNREADABLE,
  withNode,
  withoutLink,
  withPeers,
  withStatus,
} from '../../../../support/commands/doctor-facts.ts'

const offload = (name: string, on: boolean): Facts => healthy({ offloads: readable({ [name]: on }) })
const socket = (...holders: { pid: number; program: string }[]) => ({ port: 8472, holders })
const holder = (pid: number, program: string) => ({ pid, program })
const ports = (...value: ReturnType<typeof socket>[]): Partial<Facts> => ({ udpPorts: readable(value) })
const eth0 = (more: Parameters<typeof link>[1]) =>
  links(link('eth0', { addr_info: [address('192.0.2.1/24')], ...more }))
const probed = (...value: ReturnType<typeof peerRow>[]) => ({ survey: briefSurvey(...value) })
const hole = peerRow(2, { whole: false, sizes: { largestBytes: 1350, namedBytes: null } })

testCheck('underlay-interface', [
  ['gone', withoutLink('eth0'), 'error', /eth0 is gone/],
  ['down', eth0({ flags: [] }), 'error', /is down/],
  ['no carrier', eth0({ flags: ['UP'] }), 'error', /no carrier/],
  ['another address', eth0({ addr_info: [] }), 'error', /no longer has/],
  ['unreadable', { unread: { links: 'not permitted' } }, 'unseen', /not permitted/],
  ['not chosen yet', neverRun(), 'ok', 'would be eth0 (192.0.2.1, by default route)'],
  ['none to choose', neverRun(routesOf('ipv4', [])), 'warning', /no IPv4 default route/],
])

testCheck('mtu', [
  ['larger than fits', eth0({ mtu: 1400 }), 'error', /more than underlay 1400 − overhead 50 = 1350/],
  ['changed by another program', tun({ mtu: 1500 }), 'warning', /has MTU 1500, but the daemon set 1450/],
  [
    'a smaller path MTU',
    withPeers(peer(2, { pathMtu: 1350 })),
    'note',
    'the path to 192.0.2.2 passes packets of pods up to 1350 of 1450 bytes',
  ],
  ['smaller than it could be', eth0({ mtu: 9000 }), 'note', /less than underlay 9000/],
  [
    'a larger bridge MTU',
    links(bridge('cni0', '10.244.1.1/24', 1500), link('veth0', { master: 'cni0' })),
    'warning',
    /cni0 has MTU 1500/,
  ],
  ['less overhead', { ...withNode({ vni: 0, mtu: 1472 }), ...tun({ mtu: 1472 }) }, 'ok', /1500 − overhead 28/],
])

test.each([
  ['cni0', 'ip link set cni0 mtu 1450'],
  ['docker-flannel', 'flannelette docker-network'],
  ['podman1', 'flannelette podman-network'],
  ['cni-podman1', 'flannelette podman-network'],
])('the remedy for the larger MTU of the bridge %s is the one that its new containers follow', (name, remedy) => {
  const [finding] = findingsOf(
    'mtu',
    healthy(links(bridge(name, '10.244.1.129/25', 1500), link('veth0', { master: name }))),
  )
  expect(remedyText(finding?.remedy)).toContain(remedy)
})

test('the MTU of a bridge does not count while it has no ports', () => {
  const findings = findingsOf('mtu', healthy(links(bridge('cni0', '10.244.1.1/24', 1500))))
  expect(findings.map(({ severity }) => severity)).toEqual(['ok'])
})

testCheck('offloads', [
  ['LRO', offload('large-receive-offload', true), 'warning', /large-receive-offload/],
  ['no GRO', offload('generic-receive-offload', false), 'note', /one by one/],
  ['no USO', offload('tx-udp-segmentation', false), 'note', /segments GSO batches/],
  ['without ethtool', { offloads: null }, 'note', /ethtool is not installed/],
  ['unreadable', { offloads: UNREADABLE }, 'unseen', /not permitted/],
])

testCheck('port-owner', [
  [
    'shared',
    ports(socket(holder(4711, 'node')), socket(holder(9, 'flanneld'))),
    'error',
    'also held by flanneld (pid 9)',
  ],
  [
    'inherited by what the daemon starts',
    ports(socket(holder(4711, 'node'), holder(808, 'ip'))),
    'ok',
    /is the daemon's/,
  ],
  ['the kernel', ports(socket()), 'error', /held by the kernel/],
  ['only root may know', { ...ports(socket()), root: false }, 'unseen', /only root/],
  ['its own kernel VTEP', withStatus({ dataplane: 'kernel' }, ports(socket())), 'ok', /kernel's VTEP/],
  ['no process', ports(), 'error', /no process listens/],
  ['free while the start waits', withStatus({ state: 'starting' }, ports()), 'ok', /is free/],
  ['taken before the start', neverRun(ports(socket(holder(9, 'flanneld')))), 'error', /held by flanneld/],
  ['taken by the kernel before the start', neverRun(ports(socket())), 'error', /held by the kernel/],
  [
    'taken by the device of an earlier start',
    neverRun({ ...ports(socket()), ...tun({ linkinfo: { info_kind: 'vxlan', info_data: { port: 8472 } } }) }),
    'warning',
    /held by the kernel/,
  ],
  ['free before the start', neverRun(ports()), 'ok', /is free/],
])

testCheck('large-packets', [
  ['all arrive', healthy(), 'ok', 'lost on the path to 192.0.2.2, 192.0.2.3'],
  [
    'some vanish',
    probed(hole, peerRow(3)),
    'error',
    /^192\.0\.2\.2 .* up to 1350 bytes, but packets of 1351 to 1450 bytes are lost/,
  ],
  ['a reported limit', probed({ ...hole, sizes: { largestBytes: 1350, namedBytes: 1350 } }), 'ok', /no large packets/],
  ['one peer does not answer', probed(peerRow(2, { vtepMs: null }), peerRow(3)), 'ok', /no large packets/],
  ['ping is missing', { failures: new Map([['large-packets', 'no ping']]) }, 'unseen', /no ping/],
])
