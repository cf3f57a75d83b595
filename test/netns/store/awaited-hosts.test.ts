// The leases that a new store gets from a node, and the hosts that it has lost sight of, with a real etcd.
// @module-tag etcd

import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { silentLog } from '../../../src/base/log.ts'
import { openEtcdStore } from '../../../src/daemon/store/etcd/etcd-store.ts'
import { type Lease, nameOf } from '../../../src/model/lease/lease.ts'
import { KnownMembers } from '../../../src/model/state/store-members.ts'
import type { Report } from '../../../src/setup/changes/report.ts'
import { clientOptions, withEtcd } from '../../../src/setup/etcd/client.ts'
import { rootOptions } from '../../../src/setup/logins/root-login.ts'
import { noteLastHolders, readAbsentHosts } from '../../../src/setup/members/last-holders.ts'
import { listAdmittedNodes, readAwaitedNodes, readSnapshot } from '../../../src/setup/node-list.ts'
import { copyLeases } from '../../../src/setup/recovery/carry-over.ts'
import { findSecondStore } from '../../../src/setup/recovery/two-stores.ts'
import { awaitedProblems } from '../../../src/setup/recovery/unfinished-repair.ts'
import { commandsOfSteps, remedyMatching } from '../../support/commands/remedy-steps.ts'
import { PREFIX } from '../../support/etcd/etcd-network.ts'
import { firstHost, joinAs, optionsOfNode } from '../../support/etcd/first-host.ts'
import { createOwnStore, etcdctlAsRoot } from '../../support/etcd/own-store.ts'
import { request, startManager } from '../../support/etcd/store-harness.ts'
import { hostLease } from '../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const TOOLS = { clock: systemClock(), log: silentLog, random: () => 0, hostName: 'host' }
const SILENT: Report = { changed: () => {}, note: () => {}, warn: () => {} }

function peer(number: number, expiresAtMs: number | null = 1): Lease {
  return { ...hostLease(number, `10.244.${number}.0/24`), expiresAtMs }
}

test('a copied lease does not expire until its host has joined, in whatever way it does', async () => {
  const { directory, access } = await createOwnStore()
  const login = clientOptions(access)
  const etcdctl = (words: string) => etcdctlAsRoot(directory, words).text.trim()
  await copyLeases([peer(1), peer(2), peer(3), peer(4, null), peer(5)], temporaryDirectory(), login, SILENT)
  expect(etcdctl('lease list')).toBe('found 0 leases')
  const problems = awaitedProblems(await readAwaitedNodes(login), '192.0.2.9:2479')
  expect(problems).toHaveLength(5)
  expect(commandsOfSteps(problems[0])).toEqual([
    'flannelette token',
    'flannelette join 192.0.2.9:2479 --token TOKEN --same-host',
    'flannelette remove-node 192.0.2.1',
  ])
  expect(commandsOfSteps(problems[3])).toContain('flannelette invite NAME --subnet 10.244.4.0/24')

  const { lease } = await joinAs(access, 'host1', '192.0.2.1')
  expect(nameOf(lease)).toBe('10.244.1.0/24')
  expect(lease.expiresAtMs).not.toBeNull()

  // This daemon has started without the store, and so acquires nothing.
  const store = openEtcdStore(login, TOOLS)
  onTestFinished(() => store.close())
  const { owned } = startManager(peer(2), { ...TOOLS, store }, false)
  await expect.poll(() => owned.at(-1)?.expiresAtMs, { timeout: 30_000 }).toBeGreaterThan(Date.now())

  // flanneld writes only the lease.
  etcdctl(`put ${PREFIX}/subnets/10.244.3.0-24 '{"PublicIP":"192.0.2.3"}'`)
  await firstHost(directory).removeNode('192.0.2.5', '--yes')
  expect((await readAwaitedNodes(login)).map((node) => nameOf(node.lease))).toEqual(['10.244.4.0/24'])
})

test('a copied lease does not replace that of another node', async () => {
  const { access } = await createOwnStore()
  const login = clientOptions(access)
  const { lease } = await joinAs(access, 'host9', '192.0.2.9', '10.244.1.0/24')
  const notes: string[] = []
  await copyLeases([peer(1)], temporaryDirectory(), login, { ...SILENT, note: (text) => void notes.push(text) })
  expect(await listAdmittedNodes(login)).toMatchObject([{ name: 'host9', lease: { revision: lease.revision } }])
  expect(notes).toEqual(['left out the lease 10.244.1.0/24: another node has its subnet'])
})

test('awaited hosts keep their names and their kind of login when the store is lost again', async () => {
  const lost = await createOwnStore()
  const next = await createOwnStore()
  const login = clientOptions(lost.access)
  const before = temporaryDirectory()
  const named = (number: number, isInvited: boolean) => ({
    subnet: `10.244.${number}.0/24`,
    address: `192.0.2.${number}`,
    name: `host${number}`,
    isInvited,
  })
  const lasting = [named(1, false), named(2, true)]
  new KnownMembers(before).write({ lasting })
  await copyLeases([peer(1, null), peer(2, null), peer(3)], before, login, SILENT)

  const stateDirectory = temporaryDirectory()
  const known = new KnownMembers(stateDirectory)
  const node = { stateDirectory, isDaemon: true, appliesConfig: true }
  const store = openEtcdStore(login, { ...TOOLS, node }, known)
  onTestFinished(() => store.close())
  const { leases } = await readSnapshot(store)
  await expect.poll(() => known.read().lasting).toHaveLength(3)

  await copyLeases(leases, stateDirectory, clientOptions(next.access), SILENT)
  expect((await readAwaitedNodes(clientOptions(next.access))).map(({ awaited }) => awaited)).toMatchObject([
    { name: 'host1', awaited: 'shared-token' },
    { name: 'host2', awaited: 'invitation' },
    { name: null, awaited: 'shared-token' },
  ])
})

test('a host whose lease has expired stays known until it is removed, and a new node avoids its subnet', async () => {
  const { directory, access } = await createOwnStore()
  const root = rootOptions(directory)
  const readAbsent = async () => (await readAbsentHosts(root, await listAdmittedNodes(root))).map(({ key }) => key)
  const { store, lease } = await joinAs(access, 'host1', '192.0.2.1', '10.244.1.0/24')
  await withEtcd(root, noteLastHolders)
  expect(await readAbsent()).toEqual([])
  // An expiry deletes the same keys.
  await store.release(lease)
  expect(await readAbsent()).toEqual(['10.244.1.0-24'])

  const ofNewNode = openEtcdStore(clientOptions(access), TOOLS, new KnownMembers(temporaryDirectory()))
  onTestFinished(() => ofNewNode.close())
  expect(nameOf(await ofNewNode.acquire(request('192.0.2.2')))).toBe('10.244.2.0/24')

  const { removeNode } = firstHost(directory)
  expect((await removeNode('host1')).outcome).toBe('removed')
  expect(await readAbsent()).toEqual([])
  expect((await removeNode('host1')).outcome).toBe('nothing-to-do')
})

test('a host whose lease has expired is asked whether it runs a second store', async () => {
  const own = await createOwnStore()
  const other = await createOwnStore('127.0.0.2')
  const root = rootOptions(own.directory)
  const { store, lease } = await joinAs(own.access, 'host1', '127.0.0.2')
  await withEtcd(root, noteLastHolders)
  await store.release(lease)
  const missing = { awaited: [], absent: await readAbsentHosts(root, []) }

  // All stores of a network have one port, which two on one host cannot.
  const { port } = other.plan
  const options = { ...optionsOfNode(), etcd: { ...root, endpoints: [`https://127.0.0.1:${port}`] } }
  const health = { members: [], hasQuorum: true, problems: [], limitation: null }
  expect(await findSecondStore(health, `192.0.2.9:${port}`, missing, options)).toMatchObject({
    message: expect.stringMatching(/^127\.0\.0\.2 .*its lease here has expired$/),
    remedy: remedyMatching(`join 127.0.0.2:${port} `),
  })
})
