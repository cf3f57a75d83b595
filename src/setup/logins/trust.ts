// The trust of the members: its record in the store, and the files from which a member's etcd reads it.
import { existsSync } from 'node:fs'
import { FlanneletteError } from '../../base/errors.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { jsonText } from '../../base/text.ts'
import type { EtcdCalls } from '../../daemon/store/etcd/calls.ts'
import { hostIn, parseMemberEntry, TRUST_KEY } from '../../model/state/store-members.ts'
import { type Trust, trustIn, writtenTrust } from '../../model/state/store-trust.ts'
import { type StoreRecord, storePaths, writePrivateFile } from '../etcd/layout.ts'
import { appliedTrustKey, MEMBER_KEYS } from '../etcd/member-keys.ts'
import { authorityCertificates } from './authorities.ts'
import { newPassword } from './token.ts'

export interface TrustingMember {
  readonly url: string
  readonly address: string
  readonly keyId: string | null
  readonly isLearner: boolean
  /** The revision of the trust that its etcd enforces; 0 until its keeper has applied one. */
  readonly applied: number
}

export interface TrustState {
  /** `null` in a store of 0.11.0 or older, and until `init` has written the first. */
  readonly trust: Trust | null
  /** That of its last write. */
  readonly revision: number
  readonly members: readonly TrustingMember[]
}

export function newTrust(record: StoreRecord, isInviteOnly: boolean): Trust {
  return {
    ...newTokenEpoch(record),
    sharedCertificate: null,
    revoked: [],
    restarts: 0,
    revokedAtRestart: 0,
    isInviteOnly,
  }
}

export function newTokenEpoch(record: StoreRecord): Pick<Trust, 'authorities' | 'tokenEpoch'> {
  const tokenEpoch = newPassword()
  return { authorities: authorityCertificates(record, tokenEpoch), tokenEpoch }
}

/** @throws FlanneletteError `store-unreadable` for a record that this version does not know, and those of the store */
export async function readTrustState(calls: EtcdCalls): Promise<TrustState> {
  const { pairs } = await calls.range(MEMBER_KEYS)
  const pairAt = (wanted: string) => pairs.find(({ key }) => key === wanted)
  const members = pairs
    .flatMap(({ value }) => parseMemberEntry(value) ?? [])
    .map(({ url, keyId, isLearner }): TrustingMember => {
      const applied = Number(pairAt(appliedTrustKey(keyId ?? ''))?.value) || 0
      return { url, address: hostIn(url), keyId, isLearner, applied }
    })
  const pair = pairAt(TRUST_KEY)
  if (pair === undefined) return { trust: null, revision: 0, members }
  const trust = trustIn(parseJsonObject(pair.value))
  if (trust !== null) return { trust, revision: pair.modRevision, members }
  const remedy = 'Install the version of flannelette that the first host runs.'
  throw new FlanneletteError('store-unreadable', `cannot read the record at ${TRUST_KEY}`, { remedy })
}

/** Writes the trust as root, unless `change` returns what the store has. Resolves with the trust in force. */
export async function changeTrust(calls: EtcdCalls, change: (trust: Trust | null) => Trust): Promise<Trust> {
  const range = { from: TRUST_KEY, to: null }
  for (;;) {
    const { trust, revision } = await readTrustState(calls)
    const changed = change(trust)
    if (trust !== null && isSameTrust(trust, changed)) return trust
    const puts = [{ key: TRUST_KEY, value: JSON.stringify(writtenTrust(changed)), leaseId: null }]
    const { done } = await calls.commit({ when: [{ ...range, modRevision: revision }], puts, readOtherwise: range })
    if (done) return changed
  }
}

/** As `changeTrust`, for a store that has a trust. */
export function amendTrust(calls: EtcdCalls, change: (trust: Trust) => Partial<Trust>): Promise<Trust> {
  return changeTrust(calls, (trust) => ({ ...trust!, ...change(trust!) }))
}

export async function revoke(calls: EtcdCalls, serial: string): Promise<void> {
  await amendTrust(calls, ({ revoked }) => ({ revoked: [...new Set([...revoked, serial])] }))
}

export function isSameTrust(a: Trust, b: Trust): boolean {
  return JSON.stringify(writtenTrust(a)) === JSON.stringify(writtenTrust(b))
}

export function trustedClients({ authorities, sharedCertificate }: Trust): string {
  return authorities + (sharedCertificate ?? '')
}

/** etcd reads the list of revoked certificates at each connection, and the trusted certificates only at its start. */
export async function writeTrustFiles(directory: string, trust: Trust): Promise<void> {
  await writeRevocations(directory, trust.revoked)
  writePrivateFile(storePaths(directory).trustedClients, trustedClients(trust))
}

/** Call it before a member's configuration is written: without that file etcd would refuse every client. */
export async function requireRevocationFile(directory: string): Promise<void> {
  if (existsSync(storePaths(directory).revokedClients)) return
  await writeRevocations(directory, readAppliedTrust(directory)?.revoked ?? [])
}

async function writeRevocations(directory: string, revoked: readonly string[]): Promise<void> {
  const { signRevocations } = await import('./x509.ts')
  const { memberChain, memberKey, revokedClients } = storePaths(directory)
  const signer = { certificate: readOwnFile(memberChain, 'certificate'), key: readOwnFile(memberKey, 'certificate') }
  writePrivateFile(revokedClients, await signRevocations(signer, revoked))
}

/** Returns the trust that the member's etcd enforces; `null` for a member of 0.11.0 or older. */
export function readAppliedTrust(directory: string): Trust | null {
  // Without the file the keeper applies the trust of the store again.
  return trustIn(orNull(() => parseJsonObject(readOwnFile(storePaths(directory).appliedTrust))))
}

export function recordAppliedTrust(directory: string, trust: Trust): void {
  writePrivateFile(storePaths(directory).appliedTrust, jsonText(writtenTrust(trust)))
}

/** For a member whose etcd does not run. */
export async function installTrust(directory: string, trust: Trust): Promise<void> {
  await writeTrustFiles(directory, trust)
  recordAppliedTrust(directory, trust)
}
