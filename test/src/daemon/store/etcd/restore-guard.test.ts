// No restore takes encryption from a node, and the operator's own changes still do.
import { mkdirSync, readdirSync, rmSync, statSync } from 'node:fs'
import { expect, test } from 'vitest'
import { EtcdStore } from '../../../../../src/daemon/store/etcd/etcd-store.ts'
import { StateDirectory } from '../../../../../src/model/state/state-directory.ts'
import { condition, remedyOf } from '../../../../../src/model/status/conditions.ts'
import { setKeys, undoLastChange } from '../../../../../src/setup/network/change.ts'
import { parseAssignments } from '../../../../../src/setup/network/edit-config.ts'
import { StoredConfig } from '../../../../../src/setup/store/network/stored-config.ts'
import { commandsOfSteps } from '../../../../support/commands/remedy-steps.ts'
import { etcdOptionsFor } from '../../../../support/etcd/etcd-harness.ts'
import { stubStore } from '../../../../support/etcd/stub-etcd.ts'
import { CONFIG } from '../../../../support/host/agent-host.ts'
import { hostLease } from '../../../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { keyOf } from '../../../../support/host/wireguard-leases.ts'

const ENCRYPT = 'Backend.Type=wireguard'
const LEASE = JSON.stringify({ PublicIP: '192.0.2.1', BackendType: 'wireguard', BackendData: { PublicKey: keyOf(9) } })

function network() {
  const { etcd, clock, log } = stubStore()
  etcd.put('/net/config', CONFIG)
  etcd.put('/net/subnets/10.244.1.0-24', LEASE)
  const stateDirectory = temporaryDirectory()
  const options = etcdOptionsFor(['http://192.0.2.10:2379'], '/net')
  const open = (isDaemon = true) =>
    new EtcdStore(options, etcd, {
      clock,
      log,
      random: () => 0,
      node: { stateDirectory, isDaemon, appliesConfig: true },
    })
  const request = { stored: new StoredConfig(etcd, '/net'), checkStart: null, agrees: async () => true }
  return {
    etcd,
    stateDirectory,
    open,
    set: (...words: string[]) => setKeys(parseAssignments(words), request),
    undo: () => undoLastChange(request),
    /** Starts the node, by default in a new process, and resolves with the `Backend` of its config. */
    start: async (store = open()) => {
      const config = await store.readNetworkConfig()
      const lease = { ...hostLease(1, '10.244.1.0/24'), revision: etcd.revision }
      new StateDirectory(stateDirectory, log).writeLease({ lease, config })
      return JSON.parse(config).Backend
    },
  }
}

/** A network that was changed by these words after its backup, and is restored. */
async function restoredAfter(...words: string[]) {
  const made = network()
  const backup = made.etcd.revision
  await made.set(...words)
  await made.start()
  made.etcd.restore(backup)
  return made
}

test('a node stays encrypted after a restore, at every start, until the command of its remedy', async () => {
  const { open, start, set } = await restoredAfter(ENCRYPT)
  const store = open()
  expect(await start(store)).toMatchObject({ Type: 'wireguard' })
  expect(await start()).toMatchObject({ Type: 'wireguard' })
  expect(store.restoredConfig).toEqual({ loss: 'encryption', backend: 'vxlan' })
  const remedy = remedyOf(condition('config-restored', 'network config', store.restoredConfig!))
  expect(commandsOfSteps(remedy)).toContain('flannelette network set Backend.Type=vxlan')
  await set('Backend.Type=vxlan')
  expect(await start(store)).toEqual({ Type: 'vxlan' })
  expect(store.restoredConfig).toBeUndefined()
})

test('a change of another key is no consent, nor is a change with its undo', async () => {
  const { start, set, undo } = await restoredAfter(ENCRYPT)
  await start()
  await set('Backend.MTU=1400')
  expect(await start()).toMatchObject({ Type: 'wireguard' })
  await set('Backend.MTU=1300')
  await undo()
  expect(await start()).toMatchObject({ Type: 'wireguard' })
})

test('a node that is upgraded while the store is lost stays encrypted too', async () => {
  const { start, stateDirectory } = await restoredAfter(ENCRYPT)
  rmSync(`${stateDirectory}/seen-config.json`)
  expect(await start()).toMatchObject({ Type: 'wireguard' })
})

test('another cluster is a restore at any revision', async () => {
  const { etcd, start, set } = await restoredAfter(ENCRYPT)
  etcd.clusterId = '2'
  for (const mtu of [1400, 1300]) await set(`Backend.MTU=${mtu}`)
  expect(await start()).toMatchObject({ Type: 'wireguard' })
})

test('a node keeps its PSK until the operator sets one, and a replaced PSK does not come back', async () => {
  const { etcd, start, set, stateDirectory } = await restoredAfter(ENCRYPT, `Backend.PSK=${keyOf(1)}`)
  await start()
  await set(ENCRYPT)
  expect(await start()).toMatchObject({ PSK: keyOf(1) })
  await set(`Backend.PSK=${keyOf(2)}`)
  expect(await start()).toMatchObject({ PSK: keyOf(2) })
  const backup = etcd.revision
  await set(`Backend.PSK=${keyOf(3)}`)
  await start()
  etcd.restore(backup)
  expect(await start()).toMatchObject({ PSK: keyOf(3) })
  expect(statSync(`${stateDirectory}/seen-config.json`).mode & 0o777).toBe(0o600)
})

test('without a restore, any write of the operator ends the encryption', async () => {
  const { etcd, start, set, undo } = network()
  for (const write of [undo, () => set('Backend.Type=vxlan'), () => etcd.put('/net/config', CONFIG)]) {
    await set(ENCRYPT)
    expect(await start()).toMatchObject({ Type: 'wireguard' })
    await write()
    expect(await start()).toEqual({ Type: 'vxlan' })
  }
})

test('a node without encryption follows a restore, and writes no further file', async () => {
  const { start, stateDirectory } = await restoredAfter('Backend.MTU=1400')
  expect(await start()).toEqual({ Type: 'vxlan' })
  expect(readdirSync(stateDirectory)).toEqual(['lease.json'])
})

test('a command beside the daemon writes nothing', async () => {
  const { open, set, stateDirectory } = network()
  await set(ENCRYPT)
  await open(false).readNetworkConfig()
  expect(readdirSync(stateDirectory)).toEqual([])
})

test('a running node stays encrypted although it cannot write its record', async () => {
  const { etcd, open, start, set, stateDirectory } = network()
  mkdirSync(`${stateDirectory}/seen-config.json`)
  const backup = etcd.revision
  const store = open()
  await set(ENCRYPT)
  await start(store)
  etcd.restore(backup)
  expect(await start(store)).toMatchObject({ Type: 'wireguard' })
})
