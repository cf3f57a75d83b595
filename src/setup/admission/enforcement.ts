// Makes the members enforce a revocation, and waits until they do.
import { setTimeout as pause } from 'node:timers/promises'
import { systemClock } from '../../base/clock.ts'
import { retrying } from '../../base/poll.ts'
import { sh, step } from '../../base/remedy.ts'
import { namedFew } from '../../base/text.ts'
import { shakeHands } from '../../daemon/store/etcd/handshake.ts'
import type { Report } from '../changes/report.ts'
import { readTlsMaterial } from '../etcd/client.ts'
import { RESTART_MS } from '../etcd/planned-restart.ts'
import { keyIdOf, readMemberCertificate } from '../logins/member-login.ts'
import { rootOptions } from '../logins/root-login.ts'
import { amendTrust, readTrustState, type TrustingMember, type TrustState } from '../logins/trust.ts'
import { KEEPER_SERVICE } from '../services/service.ts'
import { type RootConnection, withRootConnection } from './register.ts'

const POLL_MS = 250

/**
 * Runs `revoke`, and then has the members restart, one at a time, if a certificate was revoked since their last restart. etcd checks
 * the rights of a watch only when it is opened, and has no call that ends the connection of another client.
 */
export async function revokeEverywhere<T>(
  connection: RootConnection,
  report: Report,
  revoke: () => Promise<T>,
): Promise<T> {
  const before = await readTrustState(connection.calls)
  const running = await runningMembers(connection, before.members)
  const result = await revoke()
  const trust = await retrying({ clock: systemClock() }, RESTART_MS, () =>
    withRootConnection(connection.directory, ({ calls }) =>
      amendTrust(calls, ({ revoked, revokedAtRestart, restarts }) =>
        revoked.length === revokedAtRestart ? {} : { restarts: restarts + 1, revokedAtRestart: revoked.length },
      ),
    ),
  )
  if (trust.restarts === before.trust?.restarts) return result
  const late = await awaitMembers(
    connection.directory,
    running.map(({ keyId }) => keyId),
  )
  if (late.length === 0 && running.length > 0)
    report.changed('restarted the store, which has closed the revoked connections')
  if (late.length > 0) {
    const sentence = `the member at ${addressesOf(late)} still accepts the revoked certificate. Check its keeper.`
    report.warn(step(sentence, sh`systemctl status ${KEEPER_SERVICE}`, 'that member'))
  }
  return result
}

/** A member that is off has no connections, and applies the trust after its start. */
async function runningMembers(
  { directory }: RootConnection,
  members: readonly TrustingMember[],
): Promise<TrustingMember[]> {
  const own = keyIdOf(readMemberCertificate(directory))
  const tls = readTlsMaterial(rootOptions(directory))
  const runs = await Promise.all(
    members.map(async ({ url, keyId }) => keyId === own || (await shakeHands(url, tls)) !== null),
  )
  return members.filter(({ isLearner, applied }, index) => runs[index] && (!isLearner || applied > 0))
}

/** Resolves with those of these members that have not applied the present trust in time. */
async function awaitMembers(directory: string, keyIds: readonly (string | null)[]): Promise<TrustingMember[]> {
  const endMs = performance.now() + RESTART_MS * keyIds.length
  const { revision } = await readState(directory)
  for (; ; await pause(POLL_MS)) {
    const { members } = await readState(directory)
    const late = members.filter(({ keyId, applied }) => keyIds.includes(keyId) && applied < revision)
    if (late.length === 0 || performance.now() > endMs) return late
  }
}

/** Each call has its own connection, because the member of this host restarts. */
function readState(directory: string): Promise<TrustState> {
  return retrying({ clock: systemClock() }, RESTART_MS, () =>
    withRootConnection(directory, ({ calls }) => readTrustState(calls)),
  )
}

function addressesOf(members: readonly TrustingMember[]): string {
  return namedFew(members.map(({ address }) => address))
}
