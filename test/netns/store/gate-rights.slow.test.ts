// A host and a token send random requests to every method of Debian's etcd, through the gate.
//
// Their users get the role `root` first, so only the gate stands in their way. The keeper is stopped, so nothing else writes.
// @module-tag debian-etcd
import fc from 'fast-check'
import { expect, onTestFinished, test } from 'vitest'
import { mapConcurrently } from '../../../src/base/serial-queue.ts'
import { formatLeaseValue, parseLeaseValue } from '../../../src/model/lease/flannel-json.ts'
import { withCalls } from '../../../src/setup/etcd/client.ts'
import { hostKeys, hostRights, readHostRecords, serialOf } from '../../../src/setup/logins/host-record.ts'
import { verifyJoin } from '../../../src/setup/logins/redeem-token.ts'
import { rootOptions } from '../../../src/setup/logins/root-login.ts'
import { GateProcess } from '../../../src/setup/members/gate-process.ts'
import { type EtcdVersion, etcdFolder } from '../../support/etcd/etcd-versions.ts'
import { admitVerified } from '../../support/etcd/first-host.ts'
import { createOwnStore, gateOpens } from '../../support/etcd/own-store.ts'
import {
  anyRequest,
  type Fields,
  METHODS,
  type Method,
  method,
  NODE_METHODS,
  partsOf,
  type Vocabulary,
} from '../../support/gate/etcd-api.ts'
import { CODES, RawClient, rootAccess } from '../../support/gate/raw-client.ts'
import { LEASE_VALUE, NETWORK } from '../../support/gate/rights.ts'
import { rounds, SEED } from '../../support/seed.ts'
import { until } from '../../support/until.ts'

const CONFIG = `${NETWORK}/config`
const READABLE = /^\/coreos\.com\/network\/(config$|subnets|names\/)|^\/flannelette\/(members\/|hosts\/|last-holders\/)/
/** Each lies next to a readable range. */
const SECRET_KEYS = [`${CONFIG}\0`, `${NETWORK}/subnett`, `${NETWORK}/names0`, '/flannelette/hosts0', '/', '\xff']
const INVALID_LEASES = ['', '{', '{"PublicIP":"x"}', 'x'.repeat(2 ** 20)]
const ALL_KEYS = { key: Buffer.of(0), range_end: Buffer.of(0) }
const WATCH = method('Watch')

/** Starts a store with two hosts and a token, and replaces its keeper by a gate that knows the hosts. */
async function storeWithoutKeeper(version: EtcdVersion) {
  const store = await createOwnStore('127.0.0.1', `${etcdFolder(version)}/etcd`)
  const token = await verifyJoin(store)
  const host = await admitVerified(token, 'a')
  await admitVerified(token, 'b')
  await store.keeper.stop()
  const { directory } = store
  const records = await withCalls(rootOptions(directory), readHostRecords)
  const logged: string[] = []
  const ending = new AbortController()
  const gate = new GateProcess({
    directory,
    restartEtcd: expect.unreachable,
    answer: async () => ({ status: 200, body: '' }),
    log: (sentence) => logged.push(sentence),
    signal: ending.signal,
  })
  gate.sendRoster(records.map((record) => [serialOf(record), hostRights(record)]))
  const ended = gate.run()
  onTestFinished(() => {
    ending.abort()
    return ended
  })
  await gateOpens(directory)
  return { root: await RawClient.logIn(rootAccess(directory)), host, token, ownKeys: hostKeys(records[0]!), logged }
}

async function readState(root: RawClient) {
  const { users } = await root.ask('UserList')
  const { roles } = await root.ask('RoleList')
  const withoutHeader = async (name: string, fields = {}) => ({ ...(await root.ask(name, fields)), header: null })
  const { kvs } = await root.ask('Range', ALL_KEYS)
  return {
    keys: new Map<string, Fields>(kvs.map((pair: Fields) => [pair.key.toString('latin1'), pair])),
    leases: (await root.ask('LeaseLeases')).leases.map(({ ID }: Fields) => ID).sort() as string[],
    users: await Promise.all(users.map(async (name: string) => [name, await withoutHeader('UserGet', { name })])),
    roles: await Promise.all(roles.map(async (role: string) => [role, await withoutHeader('RoleGet', { role })])),
    members: (await root.ask('MemberList')).members as Fields[],
    alarms: await withoutHeader('Alarm'),
    // After a compaction this call fails.
    firstRevision: await withoutHeader('Range', { ...ALL_KEYS, revision: 1 }),
  }
}

/** A watch has no end, so a second one follows it on its stream. etcd sends the history of both in one pass. */
async function watchHistory(client: RawClient, request: Fields) {
  const call = client.open(WATCH).send(request)
  call.send({ create_request: { key: Buffer.from(CONFIG), start_revision: 1 } })
  await until(() => call.status !== null || call.changedKeys.includes(CONFIG), { intervalMs: 20 })
  const status = call.status ?? { code: CODES.ok, message: '' }
  call.stream.destroy()
  return { ...status, responses: call.responses }
}

/** Resolves with the responses of the calls that have succeeded, by the name of their method. */
async function callEveryMethod(client: RawClient, words: Vocabulary): Promise<Map<string, Fields[]>> {
  const succeeded = new Map<string, Fields[]>()
  const send = (called: Method, request: Fields) =>
    called === WATCH ? watchHistory(client, request) : client.call(called, request)
  for (const called of METHODS) {
    const isNeeded = NODE_METHODS.includes(called)
    const usualCount = { Txn: 400, Range: 200, LeaseGrant: 20 }[called.name] ?? 80
    const requests = fc.sample(anyRequest(called.request, words), {
      seed: SEED,
      numRuns: rounds(isNeeded ? usualCount : 8),
    })
    const results = await mapConcurrently(requests, 8, (request) => send(called, request))
    for (const { code, message, responses } of results) {
      // Such a call would have tested nothing.
      expect(message).not.toMatch(/too often|too many|has stopped|broken off/)
      expect(code, `${called.path} ${message}`).not.toBeNull()
      if (!isNeeded) expect(message, called.path).toMatch(/nodes do not need this call|more than 80 KiB/)
      const parts = responses.flatMap((response) => partsOf(response))
      for (const key of parts.flatMap(([, part]) => part.key ?? part.keys ?? [])) expect(String(key)).toMatch(READABLE)
    }
    const responses = results.flatMap((result) => (result.code === CODES.ok ? result.responses : []))
    if (responses.length > 0) succeeded.set(called.name, responses)
  }
  return succeeded
}

/** etcd takes an end that is present and empty for all further keys. */
async function expectOneKeyForEmptyEnd(client: RawClient): Promise<void> {
  const keys = { key: Buffer.from(CONFIG), range_end: Buffer.alloc(0) }
  expect((await client.ask('Range', keys)).count).toBe('1')
  const { mod_revision } = (await client.ask('Range', { key: keys.key })).kvs[0]
  const compare = [{ ...keys, target: 'Mod', result: 'Equal', mod_revision }]
  const { succeeded, responses } = await client.ask('Txn', { compare, success: [{ request_range: keys }] })
  expect(succeeded).toBe(true)
  expect(responses[0].response_range.count).toBe('1')
}

test.each(['3.4', '3.5'] as const)('on etcd %s only the rights of the manual have an effect', async (version) => {
  const { root, host, token, ownKeys, logged } = await storeWithoutKeeper(version)
  for (const { username: user } of [host, token]) await root.ask('UserGrantRole', { user, role: 'root' })
  const { ID: lease } = await root.ask('LeaseGrant', { TTL: 3600 })
  for (const key of SECRET_KEYS) await root.ask('Put', { key: Buffer.from(key, 'latin1'), lease })
  const before = await readState(root)
  const words = {
    ownKeys,
    otherKeys: [...before.keys.keys()],
    values: [...Array(8).fill(LEASE_VALUE), ...INVALID_LEASES],
    texts: ['root', 'invited', '', 'https://127.0.0.1:1', host.username, token.username],
    ids: [lease, before.members[0]!.ID, '7'],
  }

  for (const access of [token, host]) await expectOneKeyForEmptyEnd(await RawClient.logIn(access))

  const ofToken = await callEveryMethod(await RawClient.logIn(token), words)
  expect([...ofToken.keys()].sort()).toEqual(['LeaseTimeToLive', 'Range', 'Txn', 'Watch'])
  expect(await readState(root)).toEqual(before)

  const ofHost = await callEveryMethod(await RawClient.logIn(host), words)
  expect([...ofHost.keys()].sort()).toEqual([...ofToken.keys(), 'DeleteRange', 'LeaseGrant', 'Put'].sort())
  const granted = ofHost.get('LeaseGrant')!
  for (const { TTL } of granted) expect(Number(TTL)).toBeLessThanOrEqual(86_400)
  const after = await readState(root)
  for (const key of ownKeys) for (const { keys } of [before, after]) keys.delete(key)
  expect({ ...after, leases: [] }).toEqual({ ...before, leases: [] })
  // The shortest of the new etcd leases may have expired.
  expect(after.leases.filter((id) => !granted.some(({ ID }) => ID === id))).toEqual(before.leases)

  const history = root.watch(ownKeys[0]!, { start_revision: 1 })
  await until(() => history.changedKeys.length > 1)
  for (const { kv, type } of history.responses.flatMap(({ events = [] }) => events)) {
    if (type === undefined) expect(formatLeaseValue(parseLeaseValue(String(kv.value)))).toBe(String(kv.value))
  }
  expect(logged).toEqual([])
})
