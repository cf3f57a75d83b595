// Invitations, with a real etcd and etcdctl: what an invited host may do, and what ends with `remove-node` and `token --disable`.
// @module-tag etcd

import { X509Certificate } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { inOneLine } from '../../../src/base/errors.ts'
import { LeaseManager } from '../../../src/daemon/lease/lease-manager.ts'
import { StoreContact } from '../../../src/daemon/node/store-contact.ts'
import { nameOf } from '../../../src/model/lease/lease.ts'
import type { LeaseStore } from '../../../src/model/lease/lease-store.ts'
import { selectPeers } from '../../../src/model/lease/peer-selection.ts'
import { clientOptions, withEtcd } from '../../../src/setup/etcd/client.ts'
import { storePaths } from '../../../src/setup/etcd/layout.ts'
import { firstNodeInvitation } from '../../../src/setup/hosts/shared-login.ts'
import { verifyJoin } from '../../../src/setup/logins/redeem-token.ts'
import { addMember } from '../../../src/setup/members/add-member.ts'
import { updatePeerUrl } from '../../../src/setup/members/membership.ts'
import { findEtcd, prepareStore } from '../../../src/setup/members/prepare.ts'
import { provisionStore, rootOptions } from '../../../src/setup/members/provision.ts'
import { CONFIG, PREFIX } from '../../support/etcd/etcd-network.ts'
import { firstHost, joinAs, optionsOfNode } from '../../support/etcd/first-host.ts'
import {
  createOwnStore,
  etcdctlAsRoot,
  freePortPair,
  MemberProcess,
  shellLine,
  tlsFlagsOf,
} from '../../support/etcd/own-store.ts'
import { request, startManager } from '../../support/etcd/store-harness.ts'
import { RecordingLog } from '../../support/host/recording-log.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const PATIENCE = { timeout: 30_000 }
const NETWORK = request('127.0.0.2').network

function managerTools(store: LeaseStore) {
  return { store, clock: systemClock(), log: new RecordingLog() }
}

test('an invited host writes its lease and its name and nothing else, and after its removal has no access', async () => {
  const { directory, access, address } = await createOwnStore()
  const host = firstHost(directory)
  const web = await joinAs(access, 'web1', '192.0.2.3', '10.244.2.0/24')
  const { token } = await host.invite('db1', '--subnet', '10.244.1.0/24')
  await host.invite('db2', '--subnet', '10.244.10.0/24')
  expect((await host.invite('DB1')).token).toBe(token)
  const login = await verifyJoin({ address, token })
  const db = await joinAs(login, 'db1', '192.0.2.2')
  expect(nameOf(db.lease)).toBe('10.244.1.0/24')
  const etcdctl = (words: string, input = '') =>
    shellLine(
      `printf '${input}' | etcdctl --endpoints ${login.endpoints[0]} ${tlsFlagsOf(directory)} --user ${login.username}:${login.password} ${words}`,
    )
  const allKeys = () => etcdctlAsRoot(directory, "get --prefix ''").text
  const before = allKeys()
  const [, etcdLeaseOfWeb] = etcdctlAsRoot(directory, 'lease list').text.split('\n')
  const refused = [
    `put ${PREFIX}/subnets/10.244.2.0-24 x`,
    `put ${PREFIX}/subnets/10.244.10.0-24 x`,
    `put ${PREFIX}/subnets/10.244.9.0-24 x`,
    `put '${PREFIX}/subnets/10.244.1.0-24&fd00::-64' x`,
    `del --prefix ${PREFIX}/subnets/10.244.1.0-24`,
    `put ${PREFIX}/names/10.244.2.0-24 x`,
    `put ${PREFIX}/names/192.0.2.3 x`,
    `put ${PREFIX}/config x`,
    'put /flannelette/hosts/db1 x',
    'get /flannelette/node-password',
    `lease revoke ${etcdLeaseOfWeb}`,
    `user grant-role ${login.username} node`,
  ]
  for (const call of refused) expect(etcdctl(call).text, call).toMatch(/permission denied/)
  expect(etcdctl('txn', `\\nput ${PREFIX}/config x\\n\\n\\n`).text).toMatch(/permission denied/)
  expect(allKeys()).toBe(before)
  expect(before).not.toContain(login.password)
  expect(etcdctl(`get ${PREFIX}/names/10.244.1.0-24`).text).toContain('"Name":"db1"')

  // The daemon of a peer, and that of the invited host.
  const peer = startManager(web.lease, managerTools(web.store))
  const peers = () =>
    selectPeers(peer.snapshots.at(-1) ?? [], web.lease, { network: NETWORK.ipv4!.network, ipv6Network: null })
  await expect.poll(() => peers().peers.map(nameOf), PATIENCE).toEqual(['10.244.1.0/24'])
  expect(peers().leftOut).toEqual([])
  const contact = new StoreContact(db.store, new RecordingLog())
  const ignore = () => {}
  const callbacks = { onLeases: ignore, onOwnLease: ignore, onLost: ignore, onStore: contact.onWatch }
  const manager = new LeaseManager(db.lease, true, { ...managerTools(db.store), renewMarginMs: 0, ...callbacks })
  onTestFinished(() => manager.stop())
  manager.start()
  await expect.poll(() => contact.conditions(true), PATIENCE).toEqual([])

  await expect(host.removeNode('db1')).rejects.toThrow(/asks before it removes anything/)
  // A connection that has logged in before the removal.
  await withEtcd(clientOptions(login), async ({ kv }) => {
    const removal = await host.removeNode('db1', '--yes')
    expect(removal).toMatchObject({ outcome: 'removed', exitCode: 0 })
    expect(removal.warnings).toEqual([expect.stringMatching(/watch .* until etcd is restarted/)])
    await expect(kv.range({ key: Buffer.from(`${PREFIX}/config`) })).rejects.toThrow(/does not accept the token/)
  })
  expect(etcdctl(`get ${PREFIX}/config`).text).toMatch(/authentication failed/)
  await expect.poll(() => peers().peers, PATIENCE).toEqual([])
  await expect.poll(() => contact.conditions(true), PATIENCE).toMatchObject([{ code: 'node-removed', subject: 'db1' }])
  // Only the mark stays that tells a removed host from one whose lease has expired.
  const departure = `${PREFIX}/names/10.244.1.0-24\n{"Version":1,"Departed":true}\n`
  expect(allKeys()).toContain(departure)
  const remains = allKeys().replace(departure, '') + etcdctlAsRoot(directory, 'role list').text
  expect(remains).not.toMatch(/\bdb1\b|10\.244\.1\.0/)
  expect((await host.removeNode('db1', '--yes')).outcome).toBe('nothing-to-do')

  expect((await host.invite('db1', '--subnet', '10.244.1.0/24')).token).not.toBe(token)
  expect(await verifyJoin({ address, token }).catch(inOneLine)).toMatch(/the invitation was withdrawn\. /)
})

test('nodes change to invitations with their subnets, and then the shared login ends', async () => {
  const { directory, access, address, token } = await createOwnStore()
  const host = firstHost(directory)
  const web = await joinAs(access, 'web1', '127.0.0.3', '10.244.2.0/24')
  const twin = await joinAs(access, 'twin', '127.0.0.4', '10.244.3.0/24')
  await joinAs(access, 'twin', '127.0.0.5', '10.244.4.0/24')
  const running = startManager(web.lease, managerTools(web.store))
  await expect.poll(() => running.snapshots.length, PATIENCE).toBeGreaterThan(0)
  await expect(host.removeNode('twin', '--yes')).rejects.toThrow('"twin" matches 2 nodes')
  await expect(host.invite('twin')).rejects.toThrow('"twin" matches 2 nodes')
  await expect(host.invite('a/b')).rejects.toThrow(/cannot be the name of a host/)
  await expect(host.invite('new', '--subnet', '10.9.0.0/24')).rejects.toThrow(/not a free subnet/)
  expect(await host.removeNode('127.0.0.5\r', '--yes')).toMatchObject({ outcome: 'removed', exitCode: 0 })
  expect(await host.removeNode('web1', '--yes')).toMatchObject({ outcome: 'returned', exitCode: 1 })

  const invitation = await host.invite('web1')
  expect(invitation.subnet).toBe('10.244.2.0/24')
  await expect(host.invite('other', '--subnet', '10.244.2.0/24')).rejects.toThrow(/subnet of the invited host web1/)
  await expect.poll(() => running.manager.lease.expiresAtMs, PATIENCE).toBeNull()
  expect(running.losses).toEqual([])
  await expect(host.token('--disable', '--yes')).rejects.toThrow(/in use by 2 nodes: web1 .*, twin /)
  running.manager.stop()
  const changed = await joinAs(await verifyJoin({ address, token: invitation.token }), 'web1', '127.0.0.3')
  expect(changed.lease).toMatchObject({ tunnels: web.lease.tunnels, expiresAtMs: null })
  await host.invite('later', '--subnet', '10.244.5.0/24')
  expect((await host.nodes()).nodes).toMatchObject([
    { name: 'web1', address: '127.0.0.3', subnet: '10.244.2.0/24', answers: true, admitted: 'invitation' },
    { name: 'twin', address: '127.0.0.4', admitted: 'shared-token', isMember: false },
    { name: 'later', address: null, answers: null, admitted: 'invitation-unused' },
  ])

  await expect(host.token('--disable', '--yes')).rejects.toThrow(/in use by 1 node: twin /)
  expect((await host.token('--disable', '--yes', '--force')).outcome).toBe('disabled')
  expect((await host.token('--disable', '--yes')).outcome).toBe('nothing-to-do')
  await expect(twin.store.renew(twin.lease)).rejects.toMatchObject({ code: 'store-refused' })
  await expect(verifyJoin({ address, token })).rejects.toMatchObject({ code: 'store-refused' })
  for (const words of [[], ['--replace']]) await expect(host.token(...words)).rejects.toThrow(/has no shared token/)

  // The subnet of a host that leaves stays reserved, and a repeated `invite` mends a deleted reservation.
  await changed.store.release(await changed.store.renew(changed.lease))
  expect((await changed.store.readReservation!())?.attributes.backendType).toBe('reserved')
  etcdctlAsRoot(directory, `del ${PREFIX}/subnets/10.244.2.0-24`)
  await expect(changed.store.readReservation!()).rejects.toThrow(/has no reservation/)
  expect((await host.invite('web1')).token).toBe(invitation.token)
  expect(await changed.store.readReservation!()).not.toBeNull()
})

test('a node is not listed as a member while its etcd has not started, and a new address does not make it one', async () => {
  const { directory, access } = await createOwnStore()
  await joinAs(access, 'first', '127.0.0.1', '10.244.1.0/24')
  await joinAs(access, 'second', '127.0.0.2', '10.244.2.0/24')
  const target = `${temporaryDirectory()}/member`
  const id = await addMember({ directory, home: target, address: '127.0.0.2', target })
  const update = withEtcd(rootOptions(directory), (etcd) => updatePeerUrl(etcd, id, 'https://127.0.0.3:2480'))
  await expect(update).rejects.toThrow('does not vote yet')
  expect((await firstHost(directory).nodes()).nodes).toMatchObject([
    { name: 'first', isMember: true },
    { name: 'second', isMember: false },
  ])
})

test('remove-node keeps a member whose address two leases share, and ends the login of one that it removes', async () => {
  const { directory, access } = await createOwnStore()
  const host = firstHost(directory)
  const target = `${temporaryDirectory()}/member`
  await addMember({ directory, home: target, address: '127.0.0.2', target })
  // A member gets neither the key of the CA nor the password of root, and its certificates do not expire.
  expect(readdirSync(target)).toEqual(['member'])
  for (const path of [storePaths(target).memberChain, storePaths(target).memberCa]) {
    expect(new X509Certificate(readFileSync(path)).validTo).toContain('9999')
  }
  const users = () => etcdctlAsRoot(directory, 'user list').text
  const members = () => etcdctlAsRoot(directory, 'member list').text
  // The address of a host that is gone has passed to the host of the member.
  const lease = `'{"PublicIP":"127.0.0.2","BackendType":"host-gw"}'`
  await joinAs(access, 'second', '127.0.0.2', '10.244.2.0/24')
  expect(etcdctlAsRoot(directory, `put ${PREFIX}/subnets/10.244.3.0-24 ${lease}`).code).toBe(0)

  expect((await host.removeNode('10.244.3.0/24', '--yes')).changes).toEqual(['freed 10.244.3.0/24'])
  expect(members()).toContain('127.0.0.2')
  expect(users()).toContain('member-')
  await host.removeNode('10.244.2.0/24', '--yes')
  expect(members()).not.toContain('127.0.0.2')
  expect(users()).not.toContain('member-')
})

test('a store without a shared login admits its own node by an invitation, and takes no certificate as a login', async () => {
  const directory = `${temporaryDirectory()}/store`
  const port = await freePortPair()
  await prepareStore({ directory, etcd: findEtcd(), addresses: ['127.0.0.1'], port, isInviteOnly: true })
  new MemberProcess(directory)
  const options = { ...optionsOfNode(), hostName: 'first' }
  const provision = () =>
    provisionStore({ directory, networkConfig: CONFIG, invitedLogin: () => firstNodeInvitation(directory, options) })
  const { access } = await provision()
  expect((await provision()).access).toEqual(access)
  expect(etcdctlAsRoot(directory, 'user list').text).toBe(`${access.username}\nroot\n`)
  await joinAs(access, 'first', '127.0.0.1')
  const { nodes } = await firstHost(directory).nodes()
  expect(nodes).toMatchObject([{ name: 'first', admitted: 'invitation', isMember: true }])

  // A user with the name in the client certificate, which all nodes share.
  etcdctlAsRoot(directory, "user add 'flannelette client:word'")
  expect(etcdctlAsRoot(directory, "user grant-role 'flannelette client' invited").code).toBe(0)
  const read = shellLine(`etcdctl --endpoints ${access.endpoints[0]} ${tlsFlagsOf(directory)} get ${PREFIX}/config`)
  expect(read.text).toMatch(/user name is empty|user name not found/)
})
