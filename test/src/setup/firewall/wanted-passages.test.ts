// The rules that the roles of a host get in ufw and firewalld.
import { expect, test } from 'vitest'
import { KnownMembers } from '../../../../src/model/state/store-members.ts'
import type { DaemonStatus } from '../../../../src/model/status/daemon-status.ts'
import { firewalldSettings } from '../../../../src/setup/firewall/firewalld.ts'
import { ufwRules } from '../../../../src/setup/firewall/ufw.ts'
import { readRoles, wantedPassages } from '../../../../src/setup/firewall/wanted-passages.ts'
import type { HostRoles } from '../../../../src/tools/doctor/needed-flows.ts'
import { bridge, healthy, peer, withStatus } from '../../../support/commands/doctor-facts.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const PODS = '10.244.0.0/16'
const UNDERLAY = { ifname: 'eth0', addr_info: [{ family: 'inet', local: '192.0.2.1', prefixlen: 24 }] }

function passagesOf(status: Partial<DaemonStatus>, roles: Partial<HostRoles> = {}, bridgeName?: string) {
  const { view } = withStatus({ setupRole: 'first', ...status })
  const underlay = { ...healthy().links.find(({ ifname }) => ifname === 'eth0')!, ...UNDERLAY }
  const links = [underlay, ...(bridgeName ? [bridge(bridgeName, '10.244.1.129/25')] : [])] as HostRoles['links']
  return wantedPassages({ view, links, ...roles })
}

const rulesOf = (...args: Parameters<typeof passagesOf>) => [...ufwRules(passagesOf(...args))].sort()
const tunnelFrom = (source: string) => `allow in on eth0 from ${source} to 0.0.0.0/0 port 8472 proto udp`

test('a peer in the same network changes no rule, and one in another network gets a rule for its address', () => {
  expect(rulesOf({ peers: [] })).toEqual([tunnelFrom('192.0.2.0/24')])
  expect(rulesOf({ peers: [peer(2)] })).toEqual([tunnelFrom('192.0.2.0/24')])
  expect(rulesOf({ peers: [peer(2, { publicIp: '198.51.100.7' })] })).toEqual(
    ['192.0.2.0/24', '198.51.100.7'].map(tunnelFrom),
  )
})

test('each of 300 distant peers gets its own rule, and no prefix admits a stranger', () => {
  const addresses = Array.from({ length: 300 }, (_, index) => `10.9.${index >> 7}.${(index & 127) + 1}`)
  const peers = addresses.map((publicIp) => peer(2, { publicIp }))
  expect(rulesOf({ peers })).toEqual([...addresses, '192.0.2.0/24'].map(tunnelFrom).sort())
})

const peerPortFrom = (source: string) => `allow in on eth0 from ${source} to 0.0.0.0/0 port 2480 proto tcp`

test.each([
  [[], []],
  [['192.0.2.1'], []],
  [['192.0.2.1', '192.0.2.2'], ['192.0.2.2']],
  [
    ['192.0.2.1', '192.0.2.9', '198.51.100.7'],
    ['192.0.2.9', '198.51.100.7'],
  ],
])('with the members %j, any host reaches the port for clients, and only %j that of the members', (members, others) => {
  const store = { storePorts: [2479, 2480], storeUrls: members.map((address) => `https://${address}:2479`) } as const
  for (const peers of [[], [peer(2), peer(3, { publicIp: '198.51.100.7' })]]) {
    expect(rulesOf({ peers }, store).filter((rule) => rule.endsWith('tcp'))).toEqual([
      'allow in on eth0 from 0.0.0.0/0 to 0.0.0.0/0 port 2479 proto tcp',
      ...others.map(peerPortFrom),
    ])
  }
})

test('the members include the learners, and a member with a name has its addresses', async () => {
  const stateDirectory = temporaryDirectory()
  new KnownMembers(stateDirectory).write({ members: ['https://localhost:2479'], learners: ['https://192.0.2.9:2479'] })
  const { storeUrls } = await readRoles({ ...healthy().view, stateDirectory }, false)
  expect(storeUrls).toEqual(expect.arrayContaining(['https://127.0.0.1:2479', 'https://192.0.2.9:2479']))
})

test("only the pod network gets forwarding, and the engine's other networks get only names", () => {
  const rules = rulesOf({}, { nameServer: '10.244.1.0', ipMasq: true }, 'docker-flannel')
  expect(rules.filter((rule) => !rule.includes(` from ${PODS} `))).toEqual([
    'allow in on br-+ from 0.0.0.0/0 to 10.244.1.0 port 53 proto udp',
    'allow in on docker+ from 0.0.0.0/0 to 10.244.1.0 port 53 proto udp',
    tunnelFrom('192.0.2.0/24'),
  ])
  expect(rules).toEqual(
    expect.arrayContaining([
      `route allow in on flannel.1 out on docker-flannel from ${PODS} to ${PODS}`,
      `route allow in on docker-flannel out on eth0 from ${PODS} to 0.0.0.0/0`,
      `allow in on flannel.1 from ${PODS} to 10.244.1.0 port 53 proto tcp`,
    ]),
  )
})

test.each([
  ['podman1', {}, ['flannel+', 'podman1'], ['flannelette']],
  ['docker-flannel', {}, ['flannel+'], ['flannelette']],
  ['podman1', { 'flannel+': 'mine' }, ['podman1'], ['flannelette', 'mine']],
])('firewalld with %s and the zones %o forwards only from the devices of pods', (name, zones, devices, ingress) => {
  const assigned = new Map(Object.entries({ eth0: 'work', ...zones }))
  const settings = firewalldSettings(passagesOf({}, { ipMasq: true }, name), { defaultZone: 'public', assigned })
  const valuesOf = (object: string, list: string) =>
    settings.flatMap((one) => (one.object === object && one.list === list ? one.value : [])).sort()
  expect(valuesOf('zone flannelette', 'interface')).toEqual(devices)
  expect(valuesOf('policy flannelette-pods', 'ingress-zone')).toEqual(ingress)
  expect(valuesOf('zone work', 'rich-rule')).toEqual([expect.stringContaining('port="8472"')])
})
