// The key pair of a node, and its file.
import { execSync } from 'node:child_process'
import { chmodSync, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { KeyFile, keyPairOf } from '../../../../../src/daemon/backend/wireguard/key-file.ts'
import { RecordingLog } from '../../../../support/host/recording-log.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { keyOf } from '../../../../support/host/wireguard-leases.ts'

test('the public key is that of RFC 7748 section 6.1', () => {
  const { publicKey } = keyPairOf(
    Buffer.from('77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a', 'hex'),
  )
  expect(Buffer.from(publicKey, 'base64').toString('hex')).toBe(
    '8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a',
  )
})

test("a new key is written in flannel's form when it is saved, and the next start has it", () => {
  const path = `${temporaryDirectory()}/run/wgkey`
  const log = new RecordingLog()
  const file = new KeyFile(path, log)
  expect(existsSync(path)).toBe(false)
  file.save()
  expect([readFileSync(path, 'utf8'), statSync(path).mode & 0o777]).toEqual([file.keys.privateKey, 0o400])
  expect(new KeyFile(path, log).keys).toEqual(file.keys)
  expect(log.lines.map(({ event }) => event)).toEqual(['wireguard-key-created'])
  expect(JSON.stringify(log.lines)).not.toContain(file.keys.privateKey)
})

test('a replaced key reaches the file only when it is saved', () => {
  const path = `${temporaryDirectory()}/wgkey`
  writeFileSync(path, keyOf(5), { mode: 0o400 })
  const file = new KeyFile(path, new RecordingLog())
  const stored = file.keys
  file.replace()
  expect(file.keys.publicKey).not.toBe(stored.publicKey)
  expect(readFileSync(path, 'utf8')).toBe(keyOf(5))
  file.save()
  expect(new KeyFile(path, new RecordingLog()).keys).toEqual(file.keys)
})

test('the file of `wg genkey` is used and left alone, with a warning if other users can read it', () => {
  const path = `${temporaryDirectory()}/wgkey`
  const log = new RecordingLog()
  writeFileSync(path, `${keyOf(5)}\n`)
  chmodSync(path, 0o644)
  const file = new KeyFile(path, log)
  file.save()
  expect([file.keys, readFileSync(path, 'utf8')]).toEqual([keyPairOf(Buffer.alloc(32, 5)), `${keyOf(5)}\n`])
  expect(log.messages('wireguard-key-exposed')).toEqual([expect.stringContaining(`chmod 400 ${path}`)])
  execSync(`chmod 400 ${path}`)
  expect(new KeyFile(path, log).keys).toEqual(file.keys)
  expect(log.messages('wireguard-key-exposed')).toHaveLength(1)
})

test('a file that cannot be used fails the start, and is not quoted', () => {
  const directory = temporaryDirectory()
  const path = `${directory}/wgkey`
  const open = (file: string) => () => new KeyFile(file, new RecordingLog())
  for (const text of ['', keyOf(0), keyOf(5).slice(1)]) {
    writeFileSync(path, text)
    expect(open(path)).toThrow(/wgkey does not hold a key of 32 bytes in base64$/)
  }
  expect(open(directory)).toThrow(/cannot be read: it is a directory/)
})
