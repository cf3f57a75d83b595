// The inputs of a restore, and the checks that come before its first change.
import { FlanneletteError } from '../../../base/errors.ts'
import type { Waiter } from '../../../base/poll.ts'
import type { EtcdOptions } from '../../../config/etcd-options.ts'
import { hostIn } from '../../../model/state/store-members.ts'
import { setupError } from '../../changes/record.ts'
import type { Report } from '../../changes/report.ts'
import { readTlsMaterial } from '../../etcd/client.ts'
import { sharedIdentity } from '../../etcd/client-identity.ts'
import { parseStoreRecord, storePorts } from '../../etcd/layout.ts'
import { rootIdentity } from '../../logins/authorities.ts'
import { atOwnMember, rootIdentityFor, rootOptionsOf } from '../../logins/root-login.ts'
import { findMembers, listenForMembers } from '../../members/find-members.ts'
import { responds } from '../../members/membership.ts'
import type { Backup } from './backup-format.ts'

/** `optional`: a script, which has no terminal, goes on without `--yes`. */
export type Consent = 'required' | 'optional'

export interface UnpackedBackup {
  readonly backup: Backup
  /** A temporary directory on the file system of the store. It has the file `snapshot`. */
  readonly work: string
  /** Those of the nodes in the snapshot. */
  readonly nodeAddresses: readonly string[]
}

export interface RestorePlan extends UnpackedBackup, Waiter {
  readonly directory: string
  /** The path of the program. */
  readonly etcd: string
  /** The service that runs the member of this host, if there is one. */
  readonly service: { isRunning(): Promise<boolean>; stop(): Promise<void> }
  /** The members that the host's node knows, which the backup may not. */
  readonly knownEndpoints: readonly string[]
  /** That of the host's node; `null` if the host is not a node. */
  readonly stateDirectory: string | null
  /** Asks the operator. */
  readonly agrees: (question: string, consent: Consent) => Promise<boolean>
  readonly report: Report
}

/** Returns root's login for the member in `directory`. */
export function rootLoginIn(backup: Backup, directory: string): EtcdOptions {
  const record = parseStoreRecord(backup.record, 'the backup')
  return atOwnMember(directory, rootOptionsOf(record, backup.ca, rootIdentityFor(record, directory)))
}

/** The store may have retired the shared certificate since the backup, or may still know no other. */
function possibleRootLogins(backup: Backup): EtcdOptions[] {
  const record = parseStoreRecord(backup.record, 'the backup')
  const shared = record.shared === undefined ? [] : [sharedIdentity(record.shared.clientSeed)]
  return [rootIdentity(record), ...shared].map((identity) => rootOptionsOf(record, backup.ca, identity))
}

/**
 * A second store with the same CA would split the network. Any node may have become a member since the backup.
 * Resolves with the URLs of the members that run without a quorum.
 */
export async function refuseWorkingStore({
  backup,
  knownEndpoints,
  nodeAddresses,
  clock,
}: RestorePlan): Promise<string[]> {
  const roots = possibleRootLogins(backup)
  const { port } = parseStoreRecord(backup.record, 'the backup')
  // A new disk knows no host that has joined since the backup.
  const callers = knownEndpoints.length === 0 ? await listenForMembers(storePorts(port)[1], clock) : []
  const lists = await Promise.all(
    roots.map((root) => findMembers([...callers, ...nodeAddresses], port, readTlsMaterial(root))),
  )
  const found = [...new Set(lists.flat())]
  const others = [...new Set([...knownEndpoints, ...backup.members, ...found])]
  const respondsAt = async (url: string) =>
    (await Promise.all(roots.map((root) => responds(root, [url])))).includes(true)
  const answered = await Promise.all(others.map(respondsAt))
  const working = others.find((_, index) => answered[index])
  if (working === undefined) return found
  throw setupError(
    `the store still works at ${working}, and this host is not one of its working members`,
    `Run this command on ${hostIn(working)} instead. Then run the join command that it prints on this host, and add --same-host. To restore here anyway, stop all members first.`,
  )
}

/** @throws FlanneletteError `interrupted` if the operator declines */
export async function askToRestore({ agrees }: RestorePlan, consequence: string, consent: Consent): Promise<void> {
  if (!(await agrees(`${consequence} Go on?`, consent)))
    throw new FlanneletteError('interrupted', 'nothing was changed')
}
