// Makes the etcd of this host's member enforce the trust that the store has.

import { poll, retrying } from '../../base/poll.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import type { EtcdCalls } from '../../daemon/store/etcd/calls.ts'
import type { Trust } from '../../model/state/store-trust.ts'
import { hasStore, httpsUrl, readStoreRecord, storePaths, writePrivateFile, writeStoreRecord } from '../etcd/layout.ts'
import { checksRevocations, memberConfig, readMemberConfig } from '../etcd/member-config.ts'
import { appliedTrustKey } from '../etcd/member-keys.ts'
import { announceRestart } from '../etcd/planned-restart.ts'
import { keyIdOf, readMemberCertificate } from '../logins/member-login.ts'
import { writeEtcdctlFiles } from '../logins/root-login.ts'
import {
  isSameTrust,
  readAppliedTrust,
  readTrustState,
  recordAppliedTrust,
  trustedClients,
  writeTrustFiles,
} from '../logins/trust.ts'
import type { SetupTools } from '../setup-tools.ts'
import { ETCD_START_MS } from './prepare.ts'

/** Its value names the member that restarts now. */
const TURN_KEY = '/flannelette/restarting'
/** After this time the others go on without a member that has not come back. */
const TURN_SECONDS = 40

export interface OwnMember extends SetupTools {
  readonly directory: string
  /** Returns a login with the role `root`. Root's certificate may change with the trust. */
  readonly login: () => EtcdOptions
  readonly restartEtcd: () => Promise<void>
  readonly signal: AbortSignal
}

/** May be killed anywhere: the file of the applied trust is written last. Resolves with whether etcd was restarted. */
export async function applyTrust(member: OwnMember, calls: EtcdCalls): Promise<boolean> {
  const { directory } = member
  const { trust, revision, members } = await readTrustState(calls)
  if (trust === null) return false
  const keyId = keyIdOf(readMemberCertificate(directory))
  const applied = readAppliedTrust(directory)
  const isRestartDue = needsRestart(applied, trust) || !checksRevocations(directory)
  if (isRestartDue || !isSameTrust(applied!, trust)) {
    await writeFiles(directory, trust)
    if (isRestartDue) await restartInTurn(member, calls, keyId)
    recordAppliedTrust(directory, trust)
  }
  const listed = members.find((other) => other.keyId === keyId)
  if (listed === undefined || listed.applied === revision) return isRestartDue
  const key = appliedTrustKey(keyId)
  const note = {
    when: [],
    puts: [{ key, value: String(revision), leaseId: null }],
    readOtherwise: { from: key, to: null },
  }
  await (isRestartDue ? member.transport.withCalls(member.login(), (fresh) => fresh.commit(note)) : calls.commit(note))
  return isRestartDue
}

function needsRestart(applied: Trust | null, trust: Trust): boolean {
  return applied?.restarts !== trust.restarts || trustedClients(applied) !== trustedClients(trust)
}

async function writeFiles(directory: string, trust: Trust): Promise<void> {
  await writeTrustFiles(directory, trust)
  if (!checksRevocations(directory)) {
    writePrivateFile(storePaths(directory).config, memberConfig(readMemberConfig(directory)))
  }
  if (!hasStore(directory) || trust.sharedCertificate !== null) return
  const { shared, ...record } = readStoreRecord(directory)
  if (shared === undefined) return
  writeEtcdctlFiles(directory, record)
  writeStoreRecord(directory, record)
}

/** Two members that restart together would cost a store of three its quorum. */
async function restartInTurn(member: OwnMember, calls: EtcdCalls, keyId: string) {
  const { directory, login, restartEtcd, transport } = member
  const range = { from: TURN_KEY, to: null }
  await poll(member, Infinity, async () => {
    const [turn] = (await calls.range(range)).pairs
    if (turn !== undefined) return turn.value === keyId
    const puts = [{ key: TURN_KEY, value: keyId, leaseId: (await calls.grant(TURN_SECONDS)).id }]
    return (await calls.commit({ when: [{ ...range, version: 0 }], puts, readOtherwise: range })).done
  })
  await announceRestart(directory, async () => {
    await restartEtcd()
    // With `recover`, this process would wait for its own lock.
    const { recover: _, ...options } = login()
    const own = { ...options, endpoints: [httpsUrl('127.0.0.1', readMemberConfig(directory).port)] }
    await retrying(member, ETCD_START_MS, () =>
      transport.withCalls(own, async (fresh) => {
        const [turn] = (await fresh.range(range)).pairs
        if (turn?.value === keyId && turn.leaseId !== null) await fresh.revoke(turn.leaseId)
      }),
    )
  })
}
