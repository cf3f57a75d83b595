// No restore takes the pre-shared key from a node, and the operator's own changes still do.
import { mkdirSync, readdirSync, rmSync, statSync } from 'node:fs'
import { expect, test } from 'vitest'
import { silentLog } from '../../../../../src/base/log.ts'
import { StoreContact } from '../../../../../src/daemon/node/store-contact.ts'
import { EtcdStore } from '../../../../../src/daemon/store/etcd/etcd-store.ts'
import { StateDirectory } from '../../../../../src/model/state/state-directory.ts'
import { setKeys, undoLastChange } from '../../../../../src/setup/config/change.ts'
import { parseAssignments } from '../../../../../src/setup/config/edit-config.ts'
import { StoredConfig } from '../../../../../src/setup/config/stored-config.ts'
import { etcdOptionsFor } from '../../../../support/etcd/etcd-harness.ts'
import { stubStore } from '../../../../support/etcd/stub-etcd.ts'
import { CONFIG } from '../../../../support/host/agent-host.ts'
import { hostLease } from '../../../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../../../support/host/virtual-clock.ts'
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
  const request = {
    stored: new StoredConfig(etcd, '/net', new VirtualClock()),
    checkStart: null,
    agrees: async () => true,
  }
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

const WITH_KEY = [ENCRYPT, `Backend.PSK=${keyOf(1)}`]

/** A network that has been restored to a config without the key of its node, and is encrypted again. */
async function restoredWithoutKey() {
  const made = await restoredAfter(...WITH_KEY)
  await made.open().readNetworkConfig()
  await made.set(ENCRYPT)
  return made
}

test('a node keeps its PSK after a restore, at every start, and says so', async () => {
  const { open, start } = await restoredWithoutKey()
  const store = open()
  expect(await start(store)).toMatchObject({ PSK: keyOf(1) })
  expect(await start()).toMatchObject({ PSK: keyOf(1) })
  expect(new StoreContact(store, silentLog).conditions(true)).toContainEqual(
    expect.objectContaining({ code: 'config-restored' }),
  )
})

test('a change of another key is no consent, nor is a change with its undo', async () => {
  const { start, set, undo } = await restoredWithoutKey()
  await start()
  await set('Backend.MTU=1400')
  expect(await start()).toMatchObject({ PSK: keyOf(1) })
  await set('Backend.MTU=1300')
  await undo()
  expect(await start()).toMatchObject({ PSK: keyOf(1) })
})

test('a node that is upgraded while the store is lost keeps its PSK too', async () => {
  const { etcd, set, start, stateDirectory } = network()
  await set(ENCRYPT)
  const backup = etcd.revision
  await set(...WITH_KEY)
  await start()
  etcd.restore(backup)
  rmSync(`${stateDirectory}/seen-config.json`)
  expect(await start()).toMatchObject({ PSK: keyOf(1) })
})

test('another cluster is a restore at any revision', async () => {
  const { etcd, start, set } = await restoredAfter(...WITH_KEY)
  etcd.clusterId = '2'
  for (const mtu of [1400, 1300]) await set(ENCRYPT, `Backend.MTU=${mtu}`)
  expect(await start()).toMatchObject({ PSK: keyOf(1) })
})

test('a node keeps its PSK until the operator sets one, and a replaced PSK does not come back', async () => {
  const { etcd, start, set, stateDirectory } = await restoredWithoutKey()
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

test('without a restore, the operator may remove the PSK', async () => {
  const { start, set } = network()
  await set(...WITH_KEY)
  await start()
  await set('Backend.PSK=')
  expect(await start()).not.toHaveProperty('PSK')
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

test('a running node keeps its PSK although it cannot write its record', async () => {
  const { etcd, open, start, set, stateDirectory } = network()
  mkdirSync(`${stateDirectory}/seen-config.json`)
  await set(ENCRYPT)
  const backup = etcd.revision
  const store = open()
  await set(...WITH_KEY)
  await start(store)
  etcd.restore(backup)
  expect(await start(store)).toMatchObject({ PSK: keyOf(1) })
})
