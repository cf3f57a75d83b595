// The file of `flannelette backup`: JSON in gzip, whose checksum shows damage. It has the secrets of the first host, and a
// snapshot that etcd takes while it runs.
import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import type { Etcd3 } from 'etcd3'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { isDirectory } from '../../base/directories.ts'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { INPUT_LIMITS, InputTooLargeError, refusePastLimit } from '../../base/input-limits.ts'
import { type JsonObject, parseJsonObject } from '../../base/json-object.ts'
import { fileProblem, readOwnBytes, readOwnFile } from '../../base/own-file.ts'
import { keyUnder } from '../../config/etcd-options.ts'
import { actAsFirstMember } from './first-member.ts'
import { storePaths } from './layout.ts'
import { readMembers } from './members.ts'
import { asRoot, rootOptions } from './provision.ts'
import { upgradeStore } from './upgrade.ts'

const FORMAT = 'flannelette backup'
/** See docs/formats.md. */
const VERSION = 1

export interface Backup {
  /** The texts of `store.json`, `ca.pem` and `ca.key`. */
  readonly record: string
  readonly ca: string
  readonly caKey: string
  readonly etcdVersion: string
  /** The URLs of the members. */
  readonly members: readonly string[]
  /** By it a host is checked before the snapshot is restored. `null` if the store had none. */
  readonly networkConfig: string | null
  /** In base64. */
  readonly snapshot: string
}

/**
 * Writes the backup of the store in `directory`, and returns its size in bytes. It replaces only a backup of the same network.
 * @throws FlanneletteError `usage`, `not-permitted`, `store-unreadable`, `store-refused`, `input-too-large`
 */
export async function writeBackup(directory: string, file: string): Promise<number> {
  const root = rootOptions(directory)
  const paths = storePaths(directory)
  const ca = readOwnFile(paths.ca, 'certificate')
  if (!isDirectory(dirname(file))) throw usageError(`${dirname(file)} is not a directory`, 'give another path')
  if (existsSync(file) && !isBackupOf(ca, file)) {
    throw usageError(`${file} exists, and is not a backup of this network`, 'give another path, or remove it')
  }
  const ofEtcd = await asRoot(root, async (etcd) => {
    await upgradeStore(etcd)
    await actAsFirstMember(etcd, directory)
    const members = (await readMembers(etcd)).map(({ url }) => url)
    const { version: etcdVersion } = await etcd.maintenance.status()
    const networkConfig = await etcd.get(keyUnder(root.prefix, 'config')).string()
    return { etcdVersion, members, networkConfig, snapshot: (await readSnapshot(etcd)).toString('base64') }
  })
  const secrets = { record: readOwnFile(paths.record, 'secret'), ca, caKey: readOwnFile(paths.caKey, 'certificate') }
  const text = JSON.stringify({ format: FORMAT, version: VERSION, ...secrets, ...ofEtcd })
  refusePastLimit('the store', 'backup', text.length)
  const content = gzipSync(text)
  try {
    writeFileAtomically(file, content, { mode: 0o600, durable: true })
  } catch (cause) {
    throw new FlanneletteError('usage', `cannot write ${file}: ${fileProblem(cause)}`, { remedy: 'give another path' })
  }
  return content.length
}

/** @throws FlanneletteError `usage`, `input-too-large` */
export function readBackup(file: string): Backup {
  const { format, version, record, ca, caKey, etcdVersion, members, networkConfig, snapshot } = unpack(file) ?? {}
  if (format === FORMAT && typeof version === 'number' && version > VERSION) {
    const message = `${file} has version ${version}, and this flannelette reads version ${VERSION}`
    throw usageError(message, 'install the version of flannelette that wrote it')
  }
  const hasSecrets = typeof record === 'string' && typeof ca === 'string' && typeof caKey === 'string'
  const hasData = typeof etcdVersion === 'string' && typeof snapshot === 'string' && Array.isArray(members)
  if (format === FORMAT && hasSecrets && hasData) {
    const config = typeof networkConfig === 'string' ? networkConfig : null
    return { record, ca, caKey, etcdVersion, members: members.map(String), networkConfig: config, snapshot }
  }
  const remedy = 'give a file that flannelette backup has written; unpack an archive of tar in /var/lib, and run init'
  throw usageError(`${file} is damaged, or is not a backup`, remedy)
}

function unpack(file: string): JsonObject | null {
  let content: Buffer
  try {
    content = readOwnBytes(file, 'backup')
  } catch (cause) {
    if (cause instanceof FlanneletteError) throw cause
    throw usageError(`cannot read ${file}: ${fileProblem(cause)}`, 'give the file that flannelette backup has written')
  }
  try {
    return parseJsonObject(gunzipSync(content, { maxOutputLength: INPUT_LIMITS.backup.most }).toString())
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') throw new InputTooLargeError(file, 'backup')
    // The caller reports damage of any kind.
    return null
  }
}

function isBackupOf(ca: string, file: string): boolean {
  return unpack(file)?.ca === ca
}

/** The last message of the stream is the SHA-256 of the others, which the restore checks. */
async function readSnapshot({ maintenance }: Etcd3): Promise<Buffer> {
  const stream = await maintenance.snapshot()
  const parts: Buffer[] = []
  await new Promise<void>((resolve, reject) => {
    stream.on('data', ({ blob }) => parts.push(blob))
    stream.on('error', reject)
    stream.on('end', resolve)
  })
  return Buffer.concat(parts)
}
