// `network set` and `undo` on an etcd in memory: what they refuse, say and write.

import { expect, test } from 'vitest'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import { configData } from '../../../../src/cli/network/output.ts'
import { dropsEncryption } from '../../../../src/config/encryption.ts'
import { type ChangeRequest, setKeys, undoLastChange } from '../../../../src/setup/config/change.ts'
import { parseAssignments } from '../../../../src/setup/config/edit-config.ts'
import { StoredConfig } from '../../../../src/setup/config/stored-config.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'
import { StubEtcd } from '../../../support/etcd/stub-etcd.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

const CONFIG = '{ "Network": "10.244.0.0/16", "Backend": { "Type": "vxlan" } }'
const ADD_IPV6 = ['EnableIPv6=true', 'IPv6Network=fd00:1::/48']
const PSK = `${'q'.repeat(42)}A=`

async function network(more: Partial<ChangeRequest> = {}) {
  const etcd = new StubEtcd(new VirtualClock())
  etcd.put('/net/config', CONFIG)
  const { id } = await etcd.grant(86_400)
  const stored = new StoredConfig(etcd, '/net', new VirtualClock())
  const request: ChangeRequest = { stored, checkStart: null, agrees: async () => true, ...more }
  const lease = (key: string, host: number, leaseId: string | null = id) =>
    etcd.put(`/net/subnets/${key}`, `{"PublicIP":"192.0.2.${host}","BackendType":"vxlan"}`, leaseId)
  lease('10.244.1.0-24', 1)
  return {
    etcd,
    lease,
    text: async () => (await stored.read()).text,
    set: (...words: string[]) => setKeys(parseAssignments(words), request),
    undo: () => undoLastChange(request),
  }
}

test('an undo restores the text, and neither a repeated set nor a repeated undo does harm', async () => {
  const { set, undo, text } = await network()
  expect((await undo()).outcome).toBe('unchanged')
  expect((await set('Backend.MTU=1400')).changes).toEqual([{ key: 'Backend.MTU', before: null, after: '1400' }])
  expect((await set('Backend.MTU=1400')).outcome).toBe('unchanged')
  expect((await undo()).outcome).toBe('changed')
  expect((await undo()).outcome).toBe('unchanged')
  expect(await text()).toBe(CONFIG)
})

test('a hub must be one node of a WireGuard network, and the plan says what it can read', async () => {
  const { set, undo, etcd, lease } = await network()
  const name = (key: string, host: number, Name: string) =>
    etcd.put(`/net/names/${key}`, JSON.stringify({ Version: 1, Name, Address: `192.0.2.${host}` }))
  name('10.244.1.0-24', 1, 'vps')
  await expect(set('Backend.Hub=vps')).rejects.toMatchObject({ remedy: remedyMatching('Backend.Type=wireguard') })
  await expect(set('Backend.Type=wireguard', 'Backend.Hub=vsp')).rejects.toThrow('no node has the name')
  const { effects } = await set('Backend.Type=wireguard', 'Backend.Hub=vps')
  expect(effects).toContainEqual(expect.stringMatching(/^vps decrypts .* can read and forge/))
  expect((await set('Backend.Hub=')).effects).toContainEqual(expect.stringMatching(/only through vps are cut off/))

  lease('10.244.2.0-24', 2)
  name('10.244.2.0-24', 2, 'vps')
  await expect(set('Backend.Hub=vps')).rejects.toThrow('may be any of 192.0.2.1 (vps)')
  expect((await undo()).effects).toContainEqual(expect.stringContaining('can read'))
  expect((await set('Backend.Hub=192.0.2.2')).outcome).toBe('changed')
})

test('an undo does not discard what another program has written since', async () => {
  const { set, undo, etcd, text } = await network()
  await set('Backend.MTU=1400')
  const byHand = CONFIG.replace('vxlan', 'host-gw')
  etcd.put('/net/config', byHand)
  await expect(undo()).rejects.toThrow(/another program has changed/)
  expect(await text()).toBe(byHand)
})

test('a config that is written while the operator reads the plan stays', async () => {
  const byHand = CONFIG.replace('vxlan', 'host-gw')
  const agrees = async () => {
    etcd.put('/net/config', byHand)
    return true
  }
  const { set, undo, etcd, text } = await network({ agrees })
  await expect(set('Backend.MTU=1400')).rejects.toThrow(/meanwhile, and nothing was written/)
  expect((await undo()).outcome).toBe('unchanged')
  expect(await text()).toBe(byHand)
})

test('a host that joins while the operator reads the plan is not stranded', async () => {
  const agrees = async () => {
    lease('10.244.200.0-24', 2)
    return true
  }
  const { set, lease } = await network({ agrees })
  await expect(set('SubnetMax=10.244.99.0')).rejects.toThrow('10.244.200.0/24 of 192.0.2.2')
})

test.each([
  [['Network=10.9.0.0/16'], /strand 2 leases: 10\.244\.1\.0\/24 of 192\.0\.2\.1, 10\.244\.200/],
  [['SubnetLen=25'], /strand 2 leases/],
  [['SubnetMax=10.244.99.0'], /strand 1 lease: 10\.244\.200\.0\/24 reserved for 192\.0\.2\.2$/],
  [ADD_IPV6, /strand 1 reservation: 10\.244\.200\.0\/24/],
  [['Backend.MTU=100', 'Backend.Port=x'], /no node would start.*(MTU.*Port|Port.*MTU)/],
])('%j is refused, and nothing is written', async (words, message) => {
  const { set, lease, etcd } = await network()
  lease('10.244.200.0-24', 2, null)
  await expect(set(...words)).rejects.toThrow(message)
  expect(etcd.count('commit')).toBe(0)
})

test('a network may grow, and its undo is refused once a node uses the new part', async () => {
  const { set, undo, lease } = await network()
  await set('Network=10.244.0.0/15')
  lease('10.245.1.0-24', 2)
  await expect(undo()).rejects.toThrow('10.245.1.0/24 of 192.0.2.2')
})

test.each(['set', 'undo'])('%s takes IPv6 subnets away, and needs consent', async (kind) => {
  let isAgreed = true
  const { set, undo, lease, etcd, text } = await network({ agrees: async () => isAgreed })
  await set(...ADD_IPV6)
  etcd.delete('/net/subnets/10.244.1.0-24')
  lease('10.244.1.0-24&fd00:1:0:1::-64', 1)
  await expect(set('IPv6Network=fd00:2::/48')).rejects.toThrow('strand 1 lease: fd00:1:0:1::/64')
  const drop = () => (kind === 'set' ? set('EnableIPv6=false') : undo())
  const before = await text()
  isAgreed = false
  expect(await drop()).toMatchObject({ outcome: 'declined', removesSubnets: true })
  expect(await text()).toBe(before)
  isAgreed = true
  expect(await drop()).toMatchObject({ outcome: 'changed', removesSubnets: true })
})

test('the lease of a host does not keep IPv6 off once that host has its own certificate', async () => {
  const { set, lease, etcd } = await network()
  lease('10.244.2.0-24', 2, null)
  const record = { version: 1, lease: '10.244.2.0-24', nonce: 'n' }
  etcd.put('/flannelette/hosts/db1', JSON.stringify(record))
  await expect(set(...ADD_IPV6)).rejects.toThrow('strand 1 reservation')
  etcd.put('/flannelette/hosts/db1', JSON.stringify({ ...record, key: 'a2V5' }))
  expect((await set(...ADD_IPV6)).outcome).toBe('changed')
})

test('a config that is not valid can be repaired', async () => {
  const { set, etcd } = await network()
  etcd.put('/net/config', CONFIG.replace('"vxlan"', '"vxlan", "VNI": 0'))
  expect((await set('Backend.VNI=1')).outcome).toBe('changed')
})

test('an obstacle on this host stops a change, but not an undo', async () => {
  let obstacle: FlanneletteError | null = new FlanneletteError('port-busy', 'UDP 4789 is in use')
  const choice = { interface: 'eth0', addresses: [], publicIp: '', how: '', overlayMtu: 0, warnings: [] }
  const checkStart = async () => (obstacle ? Promise.reject(obstacle) : { ...choice, underlayMtu: 9000 })
  const { set, undo } = await network({ checkStart })
  await expect(set('Backend.Port=4789')).rejects.toThrow('this host cannot use the new config: UDP 4789')
  obstacle = null
  expect((await set('Backend.MTU=1400')).effects.join()).toContain('MTU of 1350 in place of 8950')
  obstacle = new FlanneletteError('port-busy', 'UDP 8472 is in use')
  expect(await undo()).toMatchObject({
    outcome: 'changed',
    effects: expect.arrayContaining([expect.stringContaining('8472')]),
  })
})

test('the plan says what pods notice and which daemons need a restart, and shows no PSK', async () => {
  const { set, undo, lease, etcd } = await network()
  lease('10.244.2.0-24', 2)
  lease('10.244.3.0-24', 3)
  lease('10.244.4.0-24', 4)
  etcd.put('/net/subnets/10.244.5.0-24', '{"PublicIP":"0.0.0.0","BackendType":"reserved"}')
  etcd.put('/net/names/10.244.1.0-24', '{"Version":1,"Address":"192.0.2.1","AppliesConfig":true}')
  etcd.put('/net/names/10.244.2.0-24', '{"Version":1,"Address":"192.0.2.2","Name":"db2"}')
  etcd.put('/net/names/10.244.4.0-24', '{"Version":1,"Address":"192.0.2.99","AppliesConfig":true}')
  const { rawConfig, ...plan } = await set('Backend.Type=wireguard', `Backend.PSK=${PSK}`)
  expect(plan.restartNeeded).toEqual(['192.0.2.2 (db2)', '192.0.2.3', '192.0.2.4'])
  expect(plan.effects.join()).toMatch(
    /cannot reach each other.*1420 in place of 1450.*Running containers keep.*UDP 51820/,
  )
  expect(rawConfig).toContain(PSK)
  expect(JSON.stringify([plan, configData(rawConfig)])).not.toContain('qqqq')
  expect((await undo()).effects.join()).toContain('no longer encrypted')
})

test('each way to end encryption needs consent, and tells the nodes that it is meant', async () => {
  const { set, undo, text } = await network()
  for (const [index, end] of [undo, () => set('Backend.Type=vxlan'), () => set('Backend.Type=host-gw')].entries()) {
    expect((await set('Backend.Type=wireguard')).weakensEncryption).toBe(false)
    const encrypted = await text()
    expect((await end()).weakensEncryption).toBe(true)
    expect(dropsEncryption(encrypted, await text())).toBe(false)
    expect(JSON.parse(await text()).EndEncryption).toBe(index + 1)
  }
  // A backup of the last config must not end the encryption that the undo brings back.
  const backup = await text()
  await undo()
  expect(dropsEncryption(await text(), backup)).toBe(true)
})

test('only the removal of a PSK needs consent', async () => {
  const { set, undo } = await network()
  await set('Backend.Type=wireguard')
  expect((await set(`Backend.PSK=${PSK}`)).weakensEncryption).toBe(false)
  expect((await undo()).weakensEncryption).toBe(true)
})

test.each(['Backend.Type=vxlan', 'EndEncryption=1'])('%s ends the encryption that a node has kept', async (word) => {
  const { set, etcd, text } = await network()
  etcd.put('/net/subnets/10.244.2.0-24', '{"PublicIP":"192.0.2.2","BackendType":"wireguard"}')
  expect((await set('Backend.MTU=1400')).weakensEncryption).toBe(false)
  expect(await text()).not.toContain('EndEncryption')
  expect(await set(word)).toMatchObject({ outcome: 'changed', weakensEncryption: true })
  expect(JSON.parse(await text()).EndEncryption).toBe(1)
})

test.each([
  ['isClosedHere', true],
  ['strandsPeer', true],
  ['isClosedAtPeer', false],
])('%s predicts an outage, and for an undo: %s', async (finding, ofUndo) => {
  const ports = { warnings: [], isClosedHere: false, isClosedAtPeer: false, strandsPeer: false, [finding]: true }
  const { set, undo } = await network({ checkPorts: async () => ports })
  expect((await set('Backend.Port=4789')).predictsOutage).toBe(true)
  expect((await undo()).predictsOutage).toBe(ofUndo)
})

test.each([
  ['udp', '{"PublicIP":"192.0.2.1"}'],
  ['vxlan', '{"PublicIP":"192.0.2.1","BackendType":"vxlan"}'],
])(
  'a change of a config without Backend keeps the backend %s of the leases, and so does an undo',
  async (Type, lease) => {
    const { set, undo, text, etcd } = await network()
    etcd.put('/net/config', '{"Network":"10.244.0.0/16"}')
    etcd.put('/net/subnets/10.244.1.0-24', lease, (await etcd.grant(86_400)).id)
    await set('Backend.Port=4000')
    expect(JSON.parse(await text()).Backend).toEqual({ Type, Port: 4000 })

    etcd.put('/net/config', '{"Network":"10.244.0.0/16"}')
    await set('Backend.Type=host-gw')
    etcd.put('/net/subnets/10.244.1.0-24', '{"PublicIP":"192.0.2.1","BackendType":"host-gw"}')
    await undo()
    expect(JSON.parse(await text()).Backend).toEqual({ Type })
  },
)

test('the undo of a change that 0.12.0 has made to a config without Backend returns to udp', async () => {
  const { undo, text, etcd } = await network()
  etcd.put('/net/config-undo', JSON.stringify({ version: 1, before: '{"Network":"10.244.0.0/16"}', after: CONFIG }))
  await undo()
  expect(JSON.parse(await text()).Backend).toEqual({ Type: 'udp' })
})
