// A host keeps its subnet at any address, and a clone of its disk never takes the lease of the original.

import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { parseIpv4 } from '../../../../dataplane/index.ts'
import type { AgentOptions } from '../../../../src/daemon/node/agent-options.ts'
import { EtcdStore } from '../../../../src/daemon/store/etcd/etcd-store.ts'
import { FileStore } from '../../../../src/daemon/store/file/file-store.ts'
import { makeLease, parseSubnetKey } from '../../../../src/model/lease/flannel-json.ts'
import { type LeaseStore, RESPONSE_TIMEOUT_MS } from '../../../../src/model/lease/lease-store.ts'
import { remedyWithCommands } from '../../../support/commands/remedy-steps.ts'
import { etcdOptionsFor } from '../../../support/etcd/etcd-harness.ts'
import { StubEtcd } from '../../../support/etcd/stub-etcd.ts'
import { CONFIG, ETH0, type Host, makeHost } from '../../../support/host/agent-host.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'
import { keyOf } from '../../../support/host/wireguard-leases.ts'
import { SEED } from '../../../support/seed.ts'
import { seededRandom } from '../../../support/wire/seeded-random.ts'

const random = seededRandom(SEED)

interface Machine {
  readonly disk: Host
  readonly name: string
  readonly machine: string
}

interface Boot extends Partial<AgentOptions> {
  /** Writes no record and no machine, as version 0.3.0. */
  readonly isOld?: boolean
  /** The key of the lease that is reserved for this host. */
  readonly invitation?: string
}

const STEP_MS = 250
const UNKNOWN_ATTRIBUTES = { publicIp: 0, publicIpv6: null, backendType: 'reserved' }

/** Hosts around one etcd in memory. */
class Network {
  readonly clock = new VirtualClock()
  readonly etcd = new StubEtcd(this.clock)
  /** The WireGuard key on each disk. */
  readonly #keys = new Map<Host, string>()
  #keyCount = 0
  #isWireguard = false

  constructor(backend = 'vxlan') {
    this.setBackend(backend)
  }

  setBackend(backend: string): void {
    this.#isWireguard = backend === 'wireguard'
    this.etcd.put('/net/config', CONFIG.replace('vxlan', backend))
  }

  add(name: string): Machine {
    const disk = makeHost()
    this.#keys.set(disk, keyOf(++this.#keyCount))
    return { disk, name, machine: `machine of ${name}` }
  }

  /** `machine`: the default is a machine that cannot be told from the original. */
  clone(original: Machine, machine = original.machine): Machine {
    const disk = makeHost()
    cpSync(`${original.disk.directory}/state`, `${disk.directory}/state`, { recursive: true })
    this.#keys.set(disk, this.#keys.get(original.disk)!)
    return { ...original, disk, machine }
  }

  async boot({ disk, name, machine }: Machine, octet: number, { isOld, invitation, ...changes }: Boot = {}) {
    const { clock } = this
    const tools = { clock, log: disk.log, random: () => 0, ...(isOld ? {} : { hostName: name, machine }) }
    const store: LeaseStore = new EtcdStore(etcdOptionsFor(['http://192.0.2.10:2379'], '/net'), this.etcd, tools)
    if (invitation !== undefined) {
      store.readReservation = () => store.read(makeLease(parseSubnetKey(invitation)!, UNKNOWN_ATTRIBUTES, null, 0))
    }
    rmSync(disk.subnetFile, { force: true })
    const node = disk.boot({ store, clock, random, ...at(octet), ...changes })
    const replaceKey = () => this.#keys.set(disk, keyOf(++this.#keyCount)).get(disk)
    if (this.#isWireguard) Object.assign(node.backend, { leaseData: this.#keys.get(disk), replaceKey })
    await this.#whileTimePasses(node.agent.start())
    await clock.advance(2000)
    return { ...node, lease: () => node.agent.report().lease!.lease, stop: () => node.agent.stop('keep') }
  }

  /** Boots a new host and switches it off. */
  async stopped(name: string, octet: number, options: Boot = {}) {
    const host = this.add(name)
    const node = await this.boot(host, octet, options)
    await node.stop()
    return { host, subnet: node.status().lease!.subnet, lease: node.lease() }
  }

  async keys(folder: string): Promise<Record<string, string>> {
    const { pairs } = await this.etcd.range({ from: `/net/${folder}/`, to: `/net/${folder}0` })
    return Object.fromEntries(pairs.map(({ key, value }) => [key.split('/').at(-1), value]))
  }

  async #whileTimePasses(start: Promise<void>): Promise<void> {
    let isSettled = false
    const settled = Promise.allSettled([start]).then(() => {
      isSettled = true
    })
    while (!isSettled) await this.clock.advance(STEP_MS)
    await settled
    return start
  }
}

function at(octet: number): Partial<AgentOptions> {
  const address = parseIpv4(`192.0.2.${octet}`)!
  return { selectUnderlay: async () => ({ ...ETH0, addresses: [address], hostAddresses: [address] }) }
}

describe.each(['vxlan', 'wireguard', 'host-gw'])('with %s', (backend) => {
  test('a host that boots at another address keeps its subnet, MAC and key', async () => {
    const network = new Network(backend)
    const { host, subnet, lease } = await network.stopped('db1', 1)
    const peer = await network.boot(network.add('web1'), 2)
    const moved = await network.boot(host, 50)
    expect(moved.status()).toMatchObject({ state: 'ready', lease: { subnet, publicIp: '192.0.2.50' } })
    expect(moved.lease().attributes.backendData).toEqual(lease.attributes.backendData)
    expect(peer.status().peers).toMatchObject([{ subnet, publicIp: '192.0.2.50', hostName: 'db1' }])
    expect(await network.keys('names')).not.toHaveProperty(['192.0.2.1'])
  })

  test('two hosts that swap their addresses keep their subnets, and peers name both at every step', async () => {
    const network = new Network(backend)
    const first = await network.stopped('db1', 1)
    const second = await network.stopped('db2', 2)
    const peer = await network.boot(network.add('web1'), 3)
    const seen = () => peer.status().peers.map(({ subnet, publicIp, hostName }) => [hostName, subnet, publicIp])
    const earlier = await network.boot(first.host, 2)
    expect(seen()).toEqual([
      ['db1', first.subnet, '192.0.2.2'],
      ['db2', second.subnet, '192.0.2.2'],
    ])
    await network.boot(second.host, 1)
    expect(seen()).toEqual([
      ['db1', first.subnet, '192.0.2.2'],
      ['db2', second.subnet, '192.0.2.1'],
    ])
    expect(earlier.status()).toMatchObject({ state: 'ready', leftOut: [] })
    const holders = Object.values(await network.keys('names')).map((record) => JSON.parse(record))
    const addresses = Object.fromEntries(holders.map(({ Name, Address }) => [Name, Address]))
    expect(addresses).toMatchObject({ db1: '192.0.2.2', db2: '192.0.2.1' })
  })

  test('a clone of a running host becomes a new node, and does not write the lease of the original', async () => {
    const network = new Network(backend)
    const host = network.add('db1')
    const original = await network.boot(host, 1)
    const before = original.lease()
    const clone = await network.boot(network.clone(host), 50)
    expect(clone.status()).toMatchObject({ state: 'ready', peers: [{ publicIp: '192.0.2.1' }], leftOut: [] })
    expect(original.status()).toMatchObject({ state: 'ready', peers: [{ publicIp: '192.0.2.50' }], leftOut: [] })
    expect(original.lease()).toEqual(before)
    if (backend !== 'host-gw') expect(clone.lease().attributes.backendData).not.toEqual(before.attributes.backendData)
  })

  test('a host that boots at another address without the store serves its containers, and then takes its lease', async () => {
    const network = new Network(backend)
    const peer = await network.boot(network.add('web1'), 2)
    const { host, subnet } = await network.stopped('db1', 1)
    network.etcd.away = true
    const moved = await network.boot(host, 50)
    expect(moved.status()).toMatchObject({ state: 'degraded', lease: { subnet }, peers: [] })
    expect(host.disk.env()).toContain(subnet.replace('.0/', '.1/'))
    network.etcd.away = false
    await network.clock.advance(2 * RESPONSE_TIMEOUT_MS)
    expect(moved.status()).toMatchObject({ state: 'ready', peers: [{ hostName: 'web1' }], conflicts: [] })
    expect(peer.status().peers).toMatchObject([{ subnet, publicIp: '192.0.2.50' }])
  })
})

describe.each([
  ['vxlan', 'vxlan'],
  ['host-gw', 'host-gw'],
  ['vxlan', 'wireguard'],
])('a store with %s is restored after a host has moved twice, and has run with %s', (before, after) => {
  async function movedSinceBackup() {
    const network = new Network(before)
    const { host, subnet } = await network.stopped('db1', 1)
    const backup = network.etcd.revision
    await (await network.boot(host, 40)).stop()
    network.setBackend(after)
    const node = await network.boot(host, 50)
    const restore = () => {
      network.etcd.restore(backup)
      network.setBackend(after)
    }
    return { network, host, subnet, node, restore }
  }

  test.each([50, 60])('the host keeps its subnet when it boots at 192.0.2.%i', async (octet) => {
    const { network, host, subnet, node, restore } = await movedSinceBackup()
    await node.stop()
    restore()
    const again = await network.boot(host, octet)
    expect(again.status()).toMatchObject({ state: 'ready', lease: { subnet, publicIp: `192.0.2.${octet}` }, peers: [] })
  })

  test('the running host writes its lease again', async () => {
    const { network, subnet, node, restore } = await movedSinceBackup()
    restore()
    await network.clock.advance(30_000)
    expect(node.status()).toMatchObject({ state: 'ready', lease: { subnet } })
    expect(Object.values(await network.keys('subnets'))).toEqual([expect.stringContaining('192.0.2.50')])
  })

  test('a clone on another machine does not take the restored lease', async () => {
    const { network, host, subnet, node, restore } = await movedSinceBackup()
    await node.stop()
    restore()
    const clone = await network.boot(network.clone(host, 'another machine'), 60)
    expect(clone.status().lease!.subnet).not.toBe(subnet)
  })
})

test('a host that has moved under an earlier release knows its restored lease by the MAC', async () => {
  const network = new Network()
  const { host, subnet } = await network.stopped('db1', 1)
  const backup = network.etcd.revision
  await (await network.boot(host, 50)).stop()
  const file = `${host.disk.directory}/state/lease.json`
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), Former: undefined }))
  network.etcd.restore(backup)
  expect((await network.boot(host, 50)).status().lease).toMatchObject({ subnet })
})

describe('a start that reads a new config, and then cannot write its lease', () => {
  async function startAfterChange(backend: object, octet: number) {
    const network = new Network('host-gw')
    const { etcd, clock } = network
    const { host } = await network.stopped('db1', 1)
    etcd.put('/net/config', JSON.stringify({ ...JSON.parse(CONFIG), Backend: backend }))
    const selectUnderlay: AgentOptions['selectUnderlay'] = (request) => {
      etcd.away = true
      clock.after(3 * RESPONSE_TIMEOUT_MS, () => {
        etcd.away = false
      })
      return at(octet).selectUnderlay!(request)
    }
    return { network, node: await network.boot(host, octet, { selectUnderlay }) }
  }

  test.each([1, 50])('waits for the store if its lease is of another backend, at 192.0.2.%i', async (octet) => {
    const { network, node } = await startAfterChange({ Type: 'vxlan' }, octet)
    await network.clock.advance(6 * RESPONSE_TIMEOUT_MS)
    expect(Object.values(await network.keys('subnets'))).toEqual([expect.stringContaining('"BackendType":"vxlan"')])
    expect(node.status().state).toBe('ready')
  })

  test('starts from its lease if that fits the new config', async () => {
    const { node } = await startAfterChange({ Type: 'host-gw', Unknown: 1 }, 1)
    expect(node.status().state).toBe('degraded')
  })
})

describe('a lease at the address of a start', () => {
  test('stays with a host that is switched off, if a new host gets its address', async () => {
    const network = new Network()
    const { host, subnet } = await network.stopped('db1', 1)
    expect((await network.boot(network.add('web1'), 1)).status().lease!.subnet).not.toBe(subnet)
    expect((await network.boot(host, 50)).status().lease!.subnet).toBe(subnet)
  })

  test('stays with a host of version 0.3.0 or flanneld, also over a restart of the host that has moved there', async () => {
    const network = new Network()
    const old = await network.stopped('db0', 2, { isOld: true })
    const { host, subnet } = await network.stopped('db1', 1)
    await (await network.boot(host, 2)).stop()
    const { lease, leftOut } = (await network.boot(host, 2)).status()
    expect(lease!.subnet).toBe(subnet)
    expect(leftOut).toMatchObject([{ subnet: old.subnet, reason: 'own-address' }])
  })

  test('is that of a host that has lost its state directory', async () => {
    const network = new Network()
    const { host, subnet } = await network.stopped('db1', 1)
    rmSync(`${host.disk.directory}/state`, { recursive: true })
    expect((await network.boot(host, 1)).status()).toMatchObject({ lease: { subnet }, leftOut: [] })
  })

  test('is that of a host whose disk is in another machine now', async () => {
    const network = new Network()
    const { host, subnet } = await network.stopped('db1', 1)
    expect((await network.boot({ ...host, machine: 'new board' }, 1)).status().lease!.subnet).toBe(subnet)
  })
})

describe('a clone', () => {
  test('on another machine leaves the lease to an original that is switched off', async () => {
    const network = new Network()
    const { host, subnet } = await network.stopped('db1', 1)
    const clone = await network.boot(network.clone(host, 'another machine'), 50)
    expect(clone.status().lease!.subnet).not.toBe(subnet)
    expect((await network.boot(host, 51)).status().lease!.subnet).toBe(subnet)
  })

  test('that differs only in its network card leaves the lease to an original that is switched off', async () => {
    const network = new Network()
    const host = { ...network.add('db1'), machine: 'board+card' }
    const original = await network.boot(host, 1)
    const { subnet } = original.status().lease!
    await original.stop()
    const clone = await network.boot(network.clone(host, 'board+other card'), 50)
    expect(clone.status().lease!.subnet).not.toBe(subnet)
    const upgraded = { ...host, machine: 'board+card+second card' }
    expect((await network.boot(upgraded, 51)).status().lease!.subnet).toBe(subnet)
  })

  test('that boots without the store gives the subnet up when the store is back', async () => {
    const network = new Network('wireguard')
    const host = network.add('db1')
    const original = await network.boot(host, 1)
    const before = original.lease()
    network.etcd.away = true
    network.etcd.breakStreams()
    const copy = network.clone(host)
    const clone = await network.boot(copy, 50)
    network.etcd.away = false
    await network.clock.advance(2 * RESPONSE_TIMEOUT_MS)
    expect((await clone.agent.lost).message).toContain('the holder at 192.0.2.1 is running')
    expect(copy.disk.env()).toBeNull()
    await network.boot(copy, 50)
    expect(original.status()).toMatchObject({ state: 'ready', peers: [{ publicIp: '192.0.2.50' }], leftOut: [] })
    expect(original.lease().attributes).toEqual(before.attributes)
  })

  test('with the --public-ip of a running original is refused', async () => {
    const network = new Network()
    const host = network.add('db1')
    const behindNat = { publicAddresses: [parseIpv4('203.0.113.7')!] }
    const original = await network.boot(host, 1, behindNat)
    await expect(network.boot(network.clone(host), 50, behindNat)).rejects.toMatchObject({
      code: 'lease-conflict',
      remedy: expect.stringContaining('--public-ip'),
    })
    await network.clock.advance(RESPONSE_TIMEOUT_MS)
    expect(original.status().state).toBe('ready')
  })
})

describe('a host of version 0.3.0', () => {
  test.each([
    ['keeps its subnet if its old address is silent', false],
    ['counts as a clone if its old address answers', true],
  ])('that is upgraded and moved at once %s', async (_, isAnswered) => {
    const network = new Network()
    const { host, subnet } = await network.stopped('db1', 1, { isOld: true })
    const moved = await network.boot(host, 50, { answersPing: async () => isAnswered })
    expect(moved.status().lease!.subnet === subnet).toBe(!isAnswered)
  })

  test('gets its record from a successor, which does not write the lease', async () => {
    const network = new Network()
    const host = network.add('db1')
    const old = await network.boot(host, 1, { isOld: true })
    const inherited = await old.agent.pause()
    await old.stop()
    const successor = await network.boot(host, 1, { inherited })
    expect(successor.lease().revision).toBe(old.lease().revision)
    await successor.stop()
    const moved = await network.boot(host, 50, { answersPing: async () => true })
    expect(moved.status().lease!.subnet).toBe(old.status().lease!.subnet)
  })
})

describe('an invited host', () => {
  const invited = { invitation: '10.244.77.0-24' }
  const reserved = { subnet: '10.244.77.0/24', expiresAt: null }
  function networkWithInvitation(): Network {
    const network = new Network()
    network.etcd.put(`/net/subnets/${invited.invitation}`, '{"PublicIP":"0.0.0.0","BackendType":"reserved"}')
    return network
  }

  test('adopts its reservation, and keeps it at another address', async () => {
    const network = networkWithInvitation()
    const { host } = await network.stopped('db1', 1, invited)
    const moved = await network.boot(host, 50, invited)
    expect(moved.status().lease).toMatchObject({ ...reserved, publicIp: '192.0.2.50' })
  })

  test('has a clone that is refused with a remedy, also when the original is switched off later', async () => {
    const network = networkWithInvitation()
    const host = network.add('db1')
    const original = await network.boot(host, 1, invited)
    const copy = network.clone(host)
    const before = await network.keys('subnets')
    const refusal = {
      code: 'lease-conflict',
      remedy: remedyWithCommands('flannelette join --same-host', 'flannelette init --same-host', 'flannelette token'),
    }
    await expect(network.boot(copy, 50, invited)).rejects.toMatchObject(refusal)
    await original.stop()
    await expect(network.boot(copy, 50, invited)).rejects.toMatchObject(refusal)
    expect(await network.keys('subnets')).toEqual(before)
  })
})

test('in a file store a clone leaves a running holder its lease, and a host that has moved keeps it', async () => {
  const directory = temporaryDirectory()
  writeFileSync(`${directory}/config`, CONFIG)
  const start = async (disk: Host, octet: number) => {
    const tools = { clock: disk.clock, log: disk.log, random: () => 0, hostName: 'db1', machine: 'one' }
    const node = disk.boot({ store: new FileStore(directory, tools), random, ...at(octet) })
    await node.agent.start()
    return node
  }
  const disk = makeHost()
  const original = await start(disk, 1)
  const { subnet } = original.status().lease!
  const copy = makeHost()
  cpSync(`${disk.directory}/state`, `${copy.directory}/state`, { recursive: true })
  expect((await start(copy, 50)).status().lease!.subnet).not.toBe(subnet)
  await original.agent.stop('keep')
  await disk.clock.advance(0)
  expect((await start(disk, 51)).status().lease!.subnet).toBe(subnet)
  expect(readFileSync(`${disk.directory}/state/lease.json`, 'utf8')).toContain('"Machine":"one"')
})
