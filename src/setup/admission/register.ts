// What the first host knows of the hosts, the tokens and the members, and its access to them as root.
import { systemClock } from '../../base/clock.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { sh, step } from '../../base/remedy.ts'
import { keyUnder } from '../../config/etcd-options.ts'
import { type NetworkConfig, parseNetworkConfig } from '../../config/network-config.ts'
import { type Change, type EtcdCalls, keysUnder } from '../../daemon/store/etcd/calls.ts'
import type { Trust } from '../../model/state/store-trust.ts'
import { type Login, NETWORK_PREFIX, type StoreCalls } from '../etcd/client.ts'
import { readStoreRecord, type StoreRecord } from '../etcd/layout.ts'
import { publishMembers } from '../etcd/member-keys.ts'
import {
  createAccount,
  type Grant,
  grantMissingRights,
  hasAccount,
  NETWORK_READS,
  READER_ROLE,
} from '../logins/accounts.ts'
import { atOldestMember } from '../logins/passwords.ts'
import { asRootCalls, rootOptions, withAccountsLock } from '../logins/root-login.ts'
import { sharedLoginError } from '../logins/shared-login.ts'
import { parseTokenRecord, TOKENS_PREFIX, type TokenRecord } from '../logins/token-record.ts'
import { changeTrust, readAppliedTrust, readTrust } from '../logins/trust.ts'
import { type ListedNode, listNodes } from '../node-list.ts'

/** Root's connection to the member of the first host. */
export interface RootConnection {
  /** The directory of the store. */
  readonly directory: string
  readonly secrets: StoreRecord
  readonly calls: StoreCalls
}

export interface IssuedToken extends TokenRecord {
  readonly id: string
}

export interface Register {
  readonly trust: Trust
  readonly nodes: readonly ListedNode[]
  readonly tokens: readonly IssuedToken[]
  /** `null` if it is missing or invalid. */
  readonly config: NetworkConfig | null
}

export function withRootConnection<T>(directory: string, work: (connection: RootConnection) => Promise<T>): Promise<T> {
  return asRootCalls(rootOptions(directory), (calls) => work({ directory, secrets: readStoreRecord(directory), calls }))
}

/** Runs `work` as the only process that changes the register, with its present content. */
export function withRegister<T>(connection: RootConnection, work: (register: Register) => Promise<T>): Promise<T> {
  return withAccountsLock(connection.directory, async () => work(await readRegister(connection)))
}

/** Creates the user of a host or a token, unless it is complete and `mayExist`. */
export function provideAccount(
  { directory, calls }: RootConnection,
  { username, password }: Login,
  grants: readonly Grant[],
  mayExist: boolean,
): Promise<void> {
  return calls.call(async (etcd) => {
    if (mayExist && (await hasAccount(etcd, username))) return
    await atOldestMember(rootOptions(directory), etcd, (oldest) => createAccount(oldest, username, password, grants))
  })
}

/** Resolves with false if a condition does not hold. */
export async function commit({ calls }: RootConnection, change: Partial<Change>): Promise<boolean> {
  return (await calls.commit({ when: [], readOtherwise: { from: TOKENS_PREFIX, to: null }, ...change })).done
}

/** @throws FlanneletteError `setup-failed` while hosts share a login, and the store's errors */
export async function readRegister(connection: RootConnection): Promise<Register> {
  const { calls, directory } = connection
  const [stored, ofConfig, tokens, nodes] = await Promise.all([
    readTrust(calls),
    calls.range({ from: keyUnder(NETWORK_PREFIX, 'config'), to: null }),
    readTokens(calls),
    listNodes(calls, systemClock()),
  ])
  if (stored.trust === null) await upgradeStore(directory)
  const trust = stored.trust ?? (await readTrust(calls)).trust
  if (trust?.sharedCertificate !== null) throw sharedLoginError()
  // The daemon reports a config that it cannot use.
  return { trust, tokens, nodes, config: orNull(() => parseNetworkConfig(ofConfig.pairs[0]?.value ?? '')) }
}

export async function readTokens(calls: EtcdCalls): Promise<IssuedToken[]> {
  return (await calls.range(keysUnder(TOKENS_PREFIX))).pairs.flatMap(({ key, value }) => {
    const record = parseTokenRecord(value)
    return record === null ? [] : { ...record, id: key.slice(TOKENS_PREFIX.length) }
  })
}

/** @throws FlanneletteError `config-missing` */
export function configOf({ config }: Pick<Register, 'config'>): NetworkConfig {
  if (config !== null) return config
  const remedy = step('Repeat init, which writes a missing config.', sh`flannelette init`)
  throw new FlanneletteError('config-missing', 'the store has no valid network config', { remedy })
}

/** Brings the roles of a stored store up to date, and gives a new store the trust of its member. A repetition writes nothing. */
export function upgradeStore(directory: string): Promise<void> {
  return withRootConnection(directory, (connection) =>
    connection.calls.call(async (etcd) => {
      await grantMissingRights(etcd, READER_ROLE, NETWORK_READS)
      await publishMembers(etcd)
      const applied = readAppliedTrust(directory)
      if (applied !== null) await changeTrust(connection, (trust) => trust ?? applied)
    }),
  )
}
