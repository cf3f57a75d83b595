// `flannelette backup`: writes the secrets of the first host, and a snapshot that etcd takes while it runs.
//
// A list of keys would not do, because etcd returns no hashes of passwords.
import { once } from 'node:events'
import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { formatPrefix } from '../../../../dataplane/index.ts'
import type { Clock } from '../../../base/clock.ts'
import { usageError } from '../../../base/errors.ts'
import { fileProblem, readOwnFile } from '../../../base/own-file.ts'
import type { Waiter } from '../../../base/poll.ts'
import { type EtcdOptions, keyUnder } from '../../../config/etcd-options.ts'
import { upgradeStore } from '../../admission/register.ts'
import { withCalls } from '../../etcd/client.ts'
import { storePaths } from '../../etcd/layout.ts'
import { readMembers } from '../../etcd/member-keys.ts'
import { readHostRecords } from '../../logins/host-record.ts'
import { asRoot, rootOptions } from '../../logins/root-login.ts'
import { actAsFirstMember } from '../../members/first-member.ts'
import { type BackupTarget, backupTarget } from './backup-file.ts'
import { type Backup, encodeBackup } from './backup-format.ts'

export interface WrittenBackup {
  readonly file: string
  readonly bytes: number
}

/**
 * Writes the backup of the store in `directory`. @param given the operator's argument, see `backupTarget`
 * @throws FlanneletteError `usage`, `not-permitted`, `store-unreadable`, `store-refused`, `input-too-large`, `interrupted`
 */
export async function writeBackup(directory: string, given: string, { clock, signal }: Waiter): Promise<WrittenBackup> {
  const root = rootOptions(directory)
  const target = await backupTarget(given, readOwnFile(storePaths(directory).ca, 'certificate'))
  const backup = await describeStore(directory, root, clock)
  const bytes = await asRoot(root, async ({ maintenance }) => {
    // The last message of the stream is the SHA-256 of the others, which the restore checks.
    const messages = (await maintenance.snapshot()) as unknown as Readable
    // After a stale login this function runs again, so it writes nothing until etcd has accepted the call.
    await once(messages, 'readable')
    return writeCompressed(
      encodeBackup(
        backup,
        messages.map(({ blob }) => blob),
      ),
      target,
      signal,
    )
  })
  return { file: target.name, bytes }
}

async function describeStore(directory: string, root: EtcdOptions, clock: Clock): Promise<Backup> {
  const paths = storePaths(directory)
  await upgradeStore(directory)
  const ofEtcd = await asRoot(root, async (etcd) => {
    await actAsFirstMember(etcd, directory)
    const members = (await readMembers(etcd)).map(({ url }) => url)
    const { version: etcdVersion } = await etcd.maintenance.status()
    const networkConfig = await etcd.get(keyUnder(root.prefix, 'config')).string()
    return { etcdVersion, members, networkConfig }
  })
  // The names serve only a warning of the restore, so an unreadable invitation must not prevent the backup.
  const invitations = await withCalls(root, readHostRecords).catch(() => [])
  return {
    record: readOwnFile(paths.record, 'secret'),
    ca: readOwnFile(paths.ca, 'certificate'),
    caKey: readOwnFile(paths.caKey, 'certificate'),
    ...ofEtcd,
    createdAt: new Date(clock.wallMs()).toISOString(),
    invitations: invitations.map(({ name, subnet }) => ({ name, subnet: formatPrefix(subnet) })),
  }
}

/** Resolves with the number of bytes written. */
async function writeCompressed(
  text: AsyncIterable<string>,
  target: BackupTarget,
  signal?: AbortSignal,
): Promise<number> {
  const packed = createGzip()
  // A failure also destroys `packed`, so the target fails with it, and removes its temporary file.
  pipeline(text, packed, { signal }).catch(() => {})
  let bytes = 0
  async function* counted(): AsyncGenerator<Buffer> {
    for await (const chunk of packed) {
      bytes += chunk.length
      yield chunk
    }
  }
  try {
    await target.write(counted())
    return bytes
  } catch (cause) {
    packed.destroy()
    signal?.throwIfAborted()
    const isOfTarget = (cause as NodeJS.ErrnoException).syscall !== undefined
    throw isOfTarget ? usageError(`cannot write ${target.name}: ${fileProblem(cause)}`, 'Give another path.') : cause
  }
}
