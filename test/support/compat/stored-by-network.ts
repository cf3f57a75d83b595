// The checks that this build opens what changes, invitations, members, backups and `docker-network` store. The file `etcd.json`
// of a sample has values of etcd by their keys.
import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import os, { type NetworkInterfaceInfo } from 'node:os'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import type { Etcd3 } from 'etcd3'
import { expect, onTestFinished, vi } from 'vitest'
import { formatPrefix } from '../../../dataplane/index.ts'
import { systemClock } from '../../../src/base/clock.ts'
import { inOneLine } from '../../../src/base/errors.ts'
import { describePresent, describeWanted } from '../../../src/cni/containers/docker-settings.ts'
import { readShare } from '../../../src/cni/containers/subnet-share.ts'
import { decodeBackend } from '../../../src/config/decode-backend.ts'
import { HOST_RECORDS_PREFIX } from '../../../src/config/invited-user.ts'
import { parseNetworkConfig } from '../../../src/config/network-config.ts'
import type { RunOptions } from '../../../src/config/options.ts'
import { Rollout } from '../../../src/daemon/rollout/rollout.ts'
import { holderKey } from '../../../src/daemon/store/etcd/name-keys.ts'
import { DOCKER, ENGINE_NETWORK, hasNetwork, OWN_LABEL } from '../../../src/host/container-engine.ts'
import { formatHolder, LAST_HOLDERS_PREFIX } from '../../../src/model/lease/holder.ts'
import { leaseKey } from '../../../src/model/lease/lease.ts'
import { isVacant } from '../../../src/model/lease/vacant-lease.ts'
import { StateDirectory, toWritten } from '../../../src/model/state/state-directory.ts'
import { KnownMembers, MEMBER_KEY_PREFIX, TRUST_KEY } from '../../../src/model/state/store-members.ts'
import { trustIn } from '../../../src/model/state/store-trust.ts'
import { StoredConfig } from '../../../src/setup/config/stored-config.ts'
import { NETWORK_PREFIX } from '../../../src/setup/etcd/client.ts'
import { parseStoreRecord } from '../../../src/setup/etcd/layout.ts'
import { readMembers } from '../../../src/setup/etcd/member-keys.ts'
import { leaseKeyOf, readHostRecords, recordPut } from '../../../src/setup/logins/host-record.ts'
import { keyIdOf, readMemberCertificate } from '../../../src/setup/logins/member-login.ts'
import { TokenEndedError } from '../../../src/setup/logins/pinned-server.ts'
import { verifyJoin } from '../../../src/setup/logins/redeem-token.ts'
import { parseToken, pinOf } from '../../../src/setup/logins/token.ts'
import { readHolders } from '../../../src/setup/members/last-holders.ts'
import { MemberAddress } from '../../../src/setup/members/member-address.ts'
import { readMemberHost } from '../../../src/setup/members/member-host.ts'
import { readBackup } from '../../../src/setup/recovery/backup/backup-file.ts'
import { stubStore } from '../etcd/stub-etcd.ts'
import { RecordingLog } from '../host/recording-log.ts'
import { VirtualClock } from '../host/virtual-clock.ts'
import type { Files, FormatCheck } from './format-check.ts'

/** The major version that the stand-in for Docker names. */
const DOCKER_VERSION = 28

/** A Docker without networks. Its first two arguments name its socket. */
export const EMPTY_DOCKER = `case "$3 $4" in
  version*) echo '{"Version":"${DOCKER_VERSION}.0.0"}' ;;
  'network create') printf '%s\\n' "$@" >/run/bin/arguments ;;
esac`

export const NETWORK_CHECKS = {
  'change on trial': (files, directory) => {
    const { WorkingConfig, WorkingLease, TriedConfig } = JSON.parse(files['change.json']!)
    const log = new RecordingLog()
    const state = new StateDirectory(directory, log)
    const rollout = new Rollout({ state, log, clock: new VirtualClock() })
    rollout.resume()
    const persisted = state.readLease()!
    expect(log.lines).toMatchObject([{ event: 'change-failed' }])
    expect(rollout.choose(TriedConfig, persisted)).toBe(WorkingConfig)
    expect(toWritten(persisted.lease)).toEqual(WorkingLease)
  },
  'holder in etcd': async (files) => {
    const { keys, store, stored } = storeWith(files)
    const leases = await stored.readLeases()
    expect(leases).toHaveLength(2)
    for (const lease of leases) {
      const holder = await store.readHolder(lease)
      const written = keys[holderKey(NETWORK_PREFIX, leaseKey(lease))]!
      expect(JSON.parse(formatHolder(holder!))).toMatchObject(JSON.parse(written))
    }
    expect((await stored.readNodes(leases)).map(({ holder }) => holder?.appliesConfig)).toEqual([true, true])
  },
  'last change of the config': async (files) => {
    const { stored } = storeWith(files)
    const { text } = await stored.read()
    expect(await stored.readLastChange()).toEqual({ before: files['config before'], after: text })
  },
  invitation: async (files) => {
    const [invitation] = await readHostRecords(storeWith(files).etcd)
    expect(invitation).toMatchObject({ name: 'db1', key: undefined })
    expect(parseToken(files.token!).pin).toBe(pinOf(files['ca.pem']!))
    await expectOutdated(files.token!)
  },
  'record of an invitation': async (files) => {
    const { keys, etcd, stored } = storeWith(files)
    // Since 0.12.0 the first host has a record too.
    const invitations = await readHostRecords(etcd)
    const records = Object.entries(keys).filter(([key]) => key.startsWith(HOST_RECORDS_PREFIX))
    const written = invitations.map(recordPut).map(({ key, value }) => [key, JSON.parse(value)])
    expect(written).toEqual(records.map(([key, value]) => [key, JSON.parse(value)]))
    const invitation = invitations.find(({ name }) => name === 'db1')
    expect(Object.keys(keys)).toContain(leaseKeyOf(invitation!.subnets))
    const reserved = (await stored.readLeases()).filter(isVacant)
    expect(reserved.map(leaseKey)).toEqual([invitation!.subnets])
  },
  'members in etcd': async (files, directory) => {
    const keys: Files = JSON.parse(files['etcd.json']!)
    const members = await readMembers(clientWith(keys))
    const ofMembers = Object.keys(keys).filter((key) => !key.startsWith(TRUST_KEY))
    expect(members.map(({ id }) => MEMBER_KEY_PREFIX + id)).toEqual(ofMembers)
    expect(members.toSorted((a, b) => a.address.localeCompare(b.address))).toMatchObject([
      { url: 'https://192.0.2.1:2479', isFirst: true, isLearner: false },
      {
        url: 'https://192.0.2.3:2479',
        isFirst: false,
        isLearner: true,
        keyId: keyIdOf(readMemberCertificate(directory)),
      },
    ])
  },
  'known members': (files, directory) => {
    const { Members, Former, Lasting = [], Trust } = JSON.parse(files['store-members.json']!)
    expect(Members).toEqual(['https://192.0.2.1:2479'])
    // `Invited` told the kind of login that a host needs in a new store. All hosts get the same kind there.
    const lasting = Lasting.map(({ Subnet, Address, Name }) => ({ subnet: Subnet, address: Address, name: Name }))
    expect(new KnownMembers(directory).read()).toEqual({
      members: Members,
      learners: [],
      former: Former,
      lasting,
      trust: Trust ? { ...trustIn(Trust) } : null,
      hasMoved: false,
    })
  },
  backup: async (files, directory) => {
    const content = Buffer.from(files['backup in base64']!, 'base64')
    writeFileSync(join(directory, 'backup'), content)
    const chunks: Buffer[] = []
    const fields = await readBackup(join(directory, 'backup'), { onSnapshot: (bytes) => chunks.push(bytes) })
    const backup = { ...fields, snapshot: Buffer.concat(chunks).toString('base64') }
    const stored = JSON.parse(gunzipSync(content).toString())
    expect({ format: stored.format, version: stored.version, ...backup }).toMatchObject(stored)
    expect(parseStoreRecord(backup.record, 'the backup').address).toBe('192.0.2.1')
    expect(formatPrefix(parseNetworkConfig(backup.networkConfig!).ipv4!.network)).toBe('10.244.0.0/16')
    // etcd restores only a snapshot that ends with the SHA-256 of its other bytes.
    const snapshot = Buffer.from(backup.snapshot, 'base64')
    expect(createHash('sha256').update(snapshot.subarray(0, -32)).digest()).toEqual(snapshot.subarray(-32))
  },
  'Docker network': (files, directory) => {
    expect(hasNetwork(DOCKER, directory)).toBe(true)
    const words = files['arguments of docker']!.trimEnd().split('\n')
    const valuesOf = (flag: string) => words.filter((_, index) => words[index - 1] === flag)
    const pairsOf = (flag: string) => Object.fromEntries(valuesOf(flag).map((pair) => pair.split('=')))
    const network = {
      IPAM: { Config: valuesOf('--subnet').map((Subnet) => ({ Subnet })) },
      Options: pairsOf('--opt'),
      Labels: pairsOf('--label'),
    }
    expect(words.at(-1)).toBe(ENGINE_NETWORK)
    expect(Object.keys(network.Labels)).toContain(OWN_LABEL)
    // A network with another description would be created again, which its containers prevent.
    const share = readShare(join(directory, 'subnet.env'), 'upper')
    expect(describePresent(network)).toBe(describeWanted(share, DOCKER_VERSION))
  },
  'last holder in etcd': async (files) => {
    const keys: Files = JSON.parse(files['etcd.json']!)
    const kvs = Object.entries(keys).map(([key, value]) => ({ key: Buffer.from(key), value: Buffer.from(value) }))
    const records = await readHolders({ kv: { range: async () => ({ kvs }) } } as unknown as Etcd3, LAST_HOLDERS_PREFIX)
    expect(records).toHaveLength(1)
    const { key, holder } = records[0]!
    expect(JSON.parse(formatHolder(holder))).toMatchObject(JSON.parse(keys[LAST_HOLDERS_PREFIX + key]!))
  },
  'host of a member': (files, directory) => {
    const { machine } = JSON.parse(files['host.json']!)
    expect(readMemberHost(directory)).toEqual({ machine, address: '192.0.2.1' })
  },
  'primary address of a member': async (_, directory) => {
    // The member runs on its backup uplink, and the primary one has just returned.
    const having = (address: string) => [{ address } as NetworkInterfaceInfo]
    const interfaces = vi.spyOn(os, 'networkInterfaces')
    interfaces.mockReturnValue({ eth0: having('192.0.2.1'), eth1: having('198.51.100.1') })
    syncBuiltinESMExports()
    onTestFinished(() => {
      interfaces.mockRestore()
      syncBuiltinESMExports()
    })
    const options = { stateDirectory: directory } as RunOptions
    expect(await new MemberAddress(directory, systemClock()).wanted('198.51.100.1', options)).toBe('192.0.2.1')
  },
  'hub of WireGuard': async (files) => {
    const { text } = await storeWith(files).stored.read()
    expect(decodeBackend(parseNetworkConfig(text)).wireguard?.hub).toBe('192.0.2.1')
  },
} satisfies Record<string, FormatCheck>

/** Returns an etcd in memory with the keys of a sample, and the readers on it. */
export function storeWith(files: Files) {
  const keys: Files = JSON.parse(files['etcd.json']!)
  const { etcd, store } = stubStore({ prefix: NETWORK_PREFIX })
  for (const [key, value] of Object.entries(keys)) etcd.put(key, value)
  return { keys, etcd, store, stored: new StoredConfig(etcd, NETWORK_PREFIX, systemClock()) }
}

/** Returns a client of etcd that reads a range of these keys. */
function clientWith(keys: Files): Etcd3 {
  const range = async ({ key: from, range_end: to }: { key: Buffer; range_end: Buffer }) => {
    const found = Object.entries(keys).filter(([key]) => key >= `${from}` && key < `${to}`)
    const kvs = found.map(([key, value]) => ({ key: Buffer.from(key), value: Buffer.from(value) }))
    return { header: { member_id: '1' }, kvs }
  }
  return { kv: { range } } as unknown as Etcd3
}

/** A token of 0.11.0 or older is refused before any connection, with the way to a new one. */
export async function expectOutdated(token: string): Promise<void> {
  const refusal = await verifyJoin({ address: '127.0.0.1:1', token }).catch((error: unknown) => error)
  expect(refusal).toBeInstanceOf(TokenEndedError)
  expect(inOneLine(refusal)).toMatch(/0\.11\.0 or older.*`flannelette token`/)
}
