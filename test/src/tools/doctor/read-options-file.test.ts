// When doctor tries the flags in the unit's environment file, and what it learns from them.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { startRequestOf } from '../../../../src/cli/start-flags.ts'
import { readStartFacts } from '../../../../src/daemon/preflight.ts'
import { readOptionsFile } from '../../../../src/tools/doctor/read-options-file.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

/** The store is an empty directory, so each start has that obstacle too. */
function fileWith(flags: string): string {
  const directory = temporaryDirectory()
  const path = join(directory, 'options')
  writeFileSync(path, `FLANNELETTE_OPTS="--store=file:${directory} ${flags}"\n`)
  return path
}

async function obstaclesOf(path: string, daemon: number | null, unit = 'flannelette'): Promise<string> {
  const readStart = async () => readStartFacts(startRequestOf(new Map(), path, {}), daemon)
  const { obstacles = [] } = await readOptionsFile({ path, unit, daemon, readStart })
  return obstacles.map(({ message }) => message).join('\n')
}

test('a mistyped flag is found beside a daemon that is older than the file, and without a daemon', async () => {
  const path = fileWith('--ip-mask')
  expect(await obstaclesOf(path, process.pid)).toMatch(/^unknown option '--ip-mask'/)
  expect(await obstaclesOf(path, null)).toMatch(/^unknown option '--ip-mask'/)
})

test('the file is not tried for a daemon that has started with it, or for another unit', async () => {
  const path = fileWith('--ip-mask')
  await pause(100) // /proc counts in steps of 10 ms
  const daemon = spawn('sleep', ['60'])
  onTestFinished(() => void daemon.kill())
  expect(await obstaclesOf(path, daemon.pid!)).toBe('')
  expect(await obstaclesOf(path, null, 'flanneld')).toBe('')
})

test('a TCP port is an obstacle unless the running daemon holds it', { tags: ['ip'] }, async () => {
  const server = createServer().listen({ host: '127.0.0.1', port: 0 })
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const path = fileWith(`--metrics-address=${address}`)
  expect(await obstaclesOf(path, process.ppid)).toContain(`cannot listen on TCP ${address} (EADDRINUSE)`)
  expect(await obstaclesOf(path, process.pid)).not.toContain('cannot listen')
})
