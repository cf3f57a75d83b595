// Backups in files, folders and pipes, and behind links.
import { execFileSync } from 'node:child_process'
import { lstatSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { backupTarget, readBackup } from '../../../../../src/setup/recovery/backup/backup-file.ts'
import { type Backup, decodeBackup, encodeBackup } from '../../../../../src/setup/recovery/backup/backup-format.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'

const BACKUP: Backup = {
  record: '{}',
  ca: 'the CA',
  caKey: 'its key',
  etcdVersion: '3.5.16',
  members: [],
  networkConfig: '{"snapshot":"größer"}',
  createdAt: '2026-01-02T03:04:05.000Z',
  invitations: [{ name: 'snapshot', subnet: '10.244.1.0/24' }],
}
const TEXT = await buffer(encodeBackup(BACKUP, Readable.from([Buffer.from('data')])))
const PACKED = gzipSync(TEXT)

async function* inChunks(bytes: Buffer, length: number): AsyncGenerator<Buffer> {
  for (let at = 0; at < bytes.length; at += length) yield bytes.subarray(at, at + length)
}

async function write(given: string, content = inChunks(PACKED, 100)): Promise<void> {
  const target = await backupTarget(given, BACKUP.ca)
  await target.write(content)
}

test('a backup is plain JSON, and is read back in chunks of any length', () =>
  fc.assert(
    fc.asyncProperty(fc.uint8Array({ maxLength: 99 }), fc.integer({ min: 1, max: 40 }), async (bytes, length) => {
      const snapshot = Buffer.from(bytes)
      const text = await buffer(encodeBackup(BACKUP, inChunks(snapshot, length)))
      expect(JSON.parse(text.toString())).toMatchObject({ ...BACKUP, snapshot: snapshot.toString('base64') })
      const chunks: Buffer[] = []
      expect(await decodeBackup(inChunks(text, length), 'file', (chunk) => chunks.push(chunk))).toEqual(BACKUP)
      expect(Buffer.concat(chunks)).toEqual(snapshot)
    }),
  ))

test('a folder gets a private file, and a link stays a link', async () => {
  const folder = temporaryDirectory()
  writeFileSync(`${folder}/empty`, '', { mode: 0o644 })
  symlinkSync('empty', `${folder}/latest`)
  await write(folder)
  await write(`${folder}/latest`)
  expect(lstatSync(`${folder}/latest`).isSymbolicLink()).toBe(true)
  for (const name of ['network.backup', 'latest']) {
    expect(await readBackup(`${folder}/${name}`)).toEqual(BACKUP)
    expect(statSync(`${folder}/${name}`).mode & 0o777).toBe(0o600)
  }
})

test('a backup passes a named pipe', async () => {
  const pipe = `${temporaryDirectory()}/pipe`
  execFileSync('mkfifo', [pipe])
  const [read] = await Promise.all([readBackup(pipe), write(pipe)])
  expect(read).toEqual(BACKUP)
})

test('a backup that fails leaves the last one, and replaces no other file', async () => {
  const folder = temporaryDirectory()
  await write(folder)
  async function* failing(): AsyncGenerator<Buffer> {
    yield PACKED.subarray(0, 9)
    throw new Error('etcd has ended')
  }
  await expect(write(folder, failing())).rejects.toThrow('etcd has ended')
  expect(readdirSync(folder)).toEqual(['network.backup'])
  expect(readFileSync(`${folder}/network.backup`)).toEqual(PACKED)
  writeFileSync(`${folder}/notes`, 'text')
  symlinkSync('nothing', `${folder}/dangling`)
  await expect(backupTarget(folder, 'another CA')).rejects.toThrow('is not a backup of this network')
  await expect(write(`${folder}/notes`)).rejects.toThrow('is not a backup of this network')
  await expect(write(`${folder}/dangling`)).rejects.toThrow('points to a file that does not exist')
  await expect(write(`${folder}/missing/`)).rejects.toThrow('is not a directory')
  await expect(readBackup(folder)).rejects.toThrow('it is a directory')
})

test.each([
  ['is empty', Buffer.alloc(0), 'is damaged'],
  ['lacks its checksum', PACKED.subarray(0, -8), 'is damaged'],
  ['ends within the snapshot', gzipSync(TEXT.subarray(0, -4)), 'is damaged'],
  ['is of a later version', gzipSync(TEXT.toString().replace('"version":1', '"version":2')), 'has format version 2'],
  ['is another large archive', gzipSync(Buffer.alloc(5_000_000)), 'more than 4 MiB'],
])('a file that %s is refused', async (_, content, message) => {
  const file = `${temporaryDirectory()}/backup`
  writeFileSync(file, content)
  await expect(readBackup(file)).rejects.toThrow(message)
})
