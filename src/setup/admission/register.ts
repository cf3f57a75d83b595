// What the first host knows of the hosts, the tokens and the members, and its access to them as root.
import type { Etcd3 } from 'etcd3'
import { systemClock } from '../../base/clock.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { sh, step } from '../../base/remedy.ts'
import { keyUnder } from '../../config/etcd-options.ts'
import { type NetworkConfig, parseNetworkConfig } from '../../config/network-config.ts'
import { type Change, type EtcdCalls, type KeyValue, keysUnder } from '../../daemon/store/etcd/calls.ts'
import type { Trust } from '../../model/state/store-trust.ts'
import { NETWORK_PREFIX } from '../etcd/client.ts'
import { readStoreRecord, type StoreRecord } from '../etcd/layout.ts'
import { publishMembers } from '../etcd/member-keys.ts'
import { grantMissingRights, NETWORK_READS, READER_ROLE } from '../logins/accounts.ts'
import { REQUESTS_PREFIX } from '../logins/login-request.ts'
import { asRoot, asRootCalls, rootOptions, withAccountsLock } from '../logins/root-login.ts'
import { sharedLoginError } from '../logins/shared-login.ts'
import { parseTokenRecord, TOKENS_PREFIX, type TokenRecord } from '../logins/token-record.ts'
import { changeTrust, readAppliedTrust, readTrustState, type TrustState } from '../logins/trust.ts'
import { type ListedNode, listNodes } from '../node-list.ts'

/** Root's connection to the member of the first host. */
export interface RootConnection {
  /** The directory of the store. */
  readonly directory: string
  readonly secrets: StoreRecord
  readonly calls: EtcdCalls
}

export interface IssuedToken extends TokenRecord {
  readonly id: string
}

export interface Register extends TrustState {
  readonly trust: Trust
  readonly nodes: readonly ListedNode[]
  readonly tokens: readonly IssuedToken[]
  /** With those that are answered. */
  readonly requests: readonly KeyValue[]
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

/** For the calls on users and roles, which `EtcdCalls` lacks. */
export function withAccounts<T>({ directory }: RootConnection, perform: (etcd: Etcd3) => Promise<T>): Promise<T> {
  return asRoot(rootOptions(directory), perform)
}

/** Resolves with false if a condition does not hold. */
export async function commit({ calls }: RootConnection, change: Partial<Change>): Promise<boolean> {
  return (await calls.commit({ when: [], readOtherwise: { from: TOKENS_PREFIX, to: null }, ...change })).done
}

/** @throws FlanneletteError `setup-failed` while hosts share a login, and the store's errors */
export async function readRegister(connection: RootConnection): Promise<Register> {
  const { calls, directory } = connection
  let state = await readTrustState(calls)
  if (state.trust === null) {
    await upgradeStore(directory)
    state = await readTrustState(calls)
  }
  const { trust } = state
  if (trust?.sharedCertificate !== null) throw sharedLoginError()
  const [config] = (await calls.range({ from: keyUnder(NETWORK_PREFIX, 'config'), to: null })).pairs
  const tokens = (await calls.range(keysUnder(TOKENS_PREFIX))).pairs.flatMap(({ key, value }) => {
    const record = parseTokenRecord(value)
    return record === null ? [] : { ...record, id: key.slice(TOKENS_PREFIX.length) }
  })
  return {
    ...state,
    trust,
    tokens,
    requests: (await calls.range(keysUnder(REQUESTS_PREFIX))).pairs,
    nodes: await listNodes(calls, systemClock()),
    // The daemon reports a config that it cannot use.
    config: orNull(() => parseNetworkConfig(config?.value ?? '')),
  }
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
    withAccounts(connection, async (etcd) => {
      await grantMissingRights(etcd, READER_ROLE, NETWORK_READS)
      await publishMembers(etcd)
      const applied = readAppliedTrust(directory)
      if (applied !== null) await changeTrust(connection.calls, (trust) => trust ?? applied)
    }),
  )
}
