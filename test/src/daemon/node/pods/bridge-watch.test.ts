// The bridge of the pods as the daemon sees it change.

import { expect, onTestFinished, test } from 'vitest'
import { type Prefix, parseIpPrefix } from '../../../../../dataplane/index.ts'
import { BridgeWatch } from '../../../../../src/daemon/node/pods/bridge-watch.ts'
import type { LinkInfo } from '../../../../../src/host/ip.ts'
import type { PodPort } from '../../../../../src/host/pod-ports.ts'
import { remedyOf } from '../../../../../src/model/status/conditions.ts'
import { address, bridge, link } from '../../../../support/commands/doctor-facts.ts'
import { commandsOfSteps } from '../../../../support/commands/remedy-steps.ts'
import { RecordingLog } from '../../../../support/host/recording-log.ts'
import { VirtualClock } from '../../../../support/host/virtual-clock.ts'

const prefix = (text: string) => parseIpPrefix(text)!
const IPV4 = { subnet: prefix('10.244.1.0/24'), network: prefix('10.244.0.0/16') }
const IPV6 = { subnet: prefix('fd00:10:244:1::/64'), network: prefix('fd00:10:244::/48') }
const RIGHT = bridge('cni0', '10.244.1.1/24')
const withPod = (one: LinkInfo) => [one, link('veth1', { master: one.ifname })]

async function watching(
  first: readonly LinkInfo[] | Error,
  subnets = [IPV4],
  foreign: readonly Prefix[] = [],
  pods: readonly PodPort[] = [],
) {
  const host = { links: first }
  const readLinks = async () => (host.links instanceof Error ? Promise.reject(host.links) : host.links)
  const log = new RecordingLog()
  const tools = { clock: new VirtualClock(), log, watch: () => ({ stop: () => {} }) }
  const watch = new BridgeWatch({
    ...tools,
    subnets,
    readLinks,
    readPods: async () => pods,
    foreignNetworks: async () => foreign,
  })
  onTestFinished(() => watch.stop())
  await watch.run()
  return { host, watch, log, found: () => watch.conditions.map((one) => [one.code, ...commandsOfSteps(remedyOf(one))]) }
}

const STALE = ['pod-bridge-stale', 'ip link delete cni0']

test.each<[string, LinkInfo[], unknown[]]>([
  ['that is right', withPod(RIGHT), []],
  ['that does not exist yet', [], []],
  ['that is down', withPod({ ...RIGHT, flags: [] }), [['pod-bridge-unusable', 'ip link set cni0 up']]],
  ['that is down without pods', [{ ...RIGHT, flags: [] }], []],
  [
    'without its address',
    withPod({ ...RIGHT, addr_info: [] }),
    [['pod-bridge-unusable', 'ip address add 10.244.1.1/24 dev cni0']],
  ],
  ['of an earlier subnet', [bridge('cni0', '10.244.8.1/24')], [STALE]],
  ['of an earlier network', [bridge('cni0', '10.88.0.1/16')], [STALE]],
  [
    'of an earlier subnet beside a right one',
    [bridge('cni0', '10.244.8.1/24'), bridge('pods', '10.244.1.1/24')],
    [STALE],
  ],
  ['with both subnets', [{ ...RIGHT, addr_info: ['10.244.1.1/24', '10.244.8.1/24'].map(address) }], [STALE]],
  [
    'with a second address of another network',
    [{ ...RIGHT, addr_info: ['10.244.1.1/24', '169.254.1.1/32'].map(address) }],
    [],
  ],
  ['with a part of the subnet', withPod(bridge('podman1', '10.244.1.129/25')), []],
  ['of a container engine in another network', withPod(bridge('docker0', '172.17.0.1/16')), []],
])('a bridge %s', async (_, links, expected) => {
  expect((await watching(links)).found()).toEqual(expected)
})

test('the remedy for a bridge that is down also restores the IPv6 address that the kernel has removed', async () => {
  const { found } = await watching(withPod({ ...RIGHT, flags: [] }), [IPV4, IPV6])
  expect(found()).toEqual([
    ['pod-bridge-unusable', 'ip link set cni0 up', 'ip address add fd00:10:244:1::1/64 dev cni0'],
  ])
})

test('the bridge of another daemon is left alone', async () => {
  expect((await watching([bridge('cni0', '10.99.1.1/24')], [IPV4], [prefix('10.99.0.0/16')])).found()).toEqual([])
})

test('a bridge of any name is remembered, and its fault counts from the second check on', async () => {
  const named = bridge('a;b', '10.244.1.1/24')
  const { host, watch, found, log } = await watching(withPod(named))
  host.links = withPod({ ...named, addr_info: [] })
  await watch.run()
  expect(found()).toEqual([])
  await watch.run()
  expect(found()).toEqual([['pod-bridge-unusable', "ip address add 10.244.1.1/24 dev 'a;b'"]])
  host.links = withPod(named)
  await watch.run()
  expect([found(), log.of('pod-bridge-wrong').length, log.of('pod-bridge-right').length]).toEqual([[], 1, 1])
})

test('links that cannot be listed are not taken as right', async () => {
  const { watch } = await watching(new Error('exit code 139'))
  expect(watch.conditions).toMatchObject([{ code: 'check-failed', data: { cause: 'exit code 139' } }])
})

test.each(['podman1', 'docker-flannel'])('%s beside another bridge gets its own gateway back', async (name) => {
  const ofEngine = bridge(name, '10.244.1.129/25')
  const { host, watch, found } = await watching([RIGHT, ...withPod(ofEngine)])
  host.links = [RIGHT, ...withPod({ ...ofEngine, addr_info: [] })]
  await watch.run()
  await watch.run()
  expect(found()).toEqual([['pod-bridge-unusable', `ip address add 10.244.1.129/25 dev ${name}`]])
})

const WRONG = withPod(bridge('cni0', '10.244.8.1/24'))
const CORRECTION = ['ip address replace 10.244.1.1/24 dev cni0', 'ip address delete 10.244.8.1/24 dev cni0']

test('a bridge whose address is replaced gets it back, and keeps its pods', async () => {
  const { host, watch, found } = await watching(withPod(RIGHT))
  host.links = WRONG
  await watch.run()
  await watch.run()
  expect(found()).toEqual([['pod-bridge-stale', ...CORRECTION]])
})

test.each([
  [['10.244.1.2/24'], CORRECTION],
  [['10.244.8.2/24'], ['ip link delete cni0']],
  [null, ['flannelette doctor', 'ip link delete cni0']],
])('at a start, a wrong bridge whose pod has %j gets the remedy: %s', async (texts, remedy) => {
  const podLink = texts === null ? undefined : link('eth0')
  const pod = { port: WRONG[1]!, podLink, netns: undefined, name: undefined, addresses: texts?.map(address) ?? [] }
  const { found } = await watching(WRONG, [IPV4], [], [pod])
  expect(found()).toEqual([['pod-bridge-stale', ...remedy]])
})
