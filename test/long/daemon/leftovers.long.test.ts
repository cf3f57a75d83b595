// What a daemon leaves on its host when it ends, and what it does not touch.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import {
  CONFIG,
  daemonArguments,
  flannelette,
  networkStateOf,
  RunningDaemon,
  readyDaemon,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'

test.each(['SIGTERM', 'SIGKILL'] as const)(
  'after %s flanneld finds no device or route of the udp backend',
  async (signal) => {
    const [host] = twoHosts()
    writeConfig(host.store, { ...CONFIG, Backend: { Type: 'udp' } })
    const { links, routes } = networkStateOf(host)
    const daemon = await readyDaemon(host, 0)
    expect(networkStateOf(host).links).toContain('flannel0')
    await daemon.end(signal)
    // This route protects the running containers, and yields to any other one.
    const left = { links, routes: [expect.stringMatching(/^unreachable 10\.244\.0\.0\/16 /), ...routes] }
    await expect.poll(() => networkStateOf(host), { timeout: 15_000 }).toMatchObject(left)
  },
)

test('a removal that runs out of time ends with exit code 1 and names the remedy', async () => {
  const [host] = twoHosts()
  const programs = `${host.store}/bin`
  mkdirSync(programs)
  const path = `PATH=${programs}:${process.env.PATH}`
  const daemon = new RunningDaemon(host, ['env', path, ...daemonArguments(host, ['--on-exit', 'remove'])])
  await daemon.ready(0)
  writeFileSync(`${programs}/ip`, '#!/bin/sh\nexec sleep 15\n', { mode: 0o755 })
  expect((await daemon.end('SIGTERM')).exitCode).toBe(1)
  expect(daemon.output).toContain('flannelette cleanup')
})

test('a start that fails by a typo leaves no file, and the status of an earlier run', async () => {
  const [host] = twoHosts()
  const mistyped = () => startDaemon(host, ['--iface', 'eht0']).exited()
  expect([await mistyped(), existsSync(host.stateDirectory)]).toEqual([1, false])
  const earlier = await readyDaemon(host, 0)
  await earlier.end('SIGTERM')
  expect([await mistyped(), earlier.status?.state]).toEqual([1, 'stopping'])
})

test('--api-socket replaces neither a file nor the socket of another process', async () => {
  const [host] = twoHosts()
  writeFileSync(`${host.store}/file`, 'theirs')
  const server = createServer().listen(`${host.store}/socket`)
  onTestFinished(() => void server.close())
  for (const path of [`${host.store}/file`, `${host.store}/socket`]) {
    const { ino } = statSync(path)
    expect([await startDaemon(host, ['--api-socket', path]).exited(), statSync(path).ino]).toEqual([2, ino])
  }
})

test('foreign files in the state directory end a start by name, and cleanup leaves them', async () => {
  const [host] = twoHosts()
  const { stateDirectory, subnetFile } = host
  mkdirSync(`${stateDirectory}/api.sock`, { recursive: true })
  execFileSync('mkfifo', [`${stateDirectory}/lock`, `${stateDirectory}/lease.json`, subnetFile])
  const daemon = startDaemon(host)
  expect([await daemon.exited(), daemon.messages]).toEqual([1, [expect.stringContaining('/lock is a FIFO')]])
  const cleanup = new RunningDaemon(
    host,
    flannelette('cleanup', '--yes', '--state', '--state-dir', stateDirectory, '--subnet-file', subnetFile),
  )
  expect([await cleanup.exited(), readdirSync(stateDirectory).length]).toEqual([0, 3])
  expect(cleanup.output).toContain('api.sock stays')
})

test('a bundle has mode 0600, and is written through no link', async () => {
  const [host] = twoHosts()
  const file = `${host.store}/bundle.tar.gz`
  const bundle = (path: string) =>
    new RunningDaemon(host, flannelette('doctor', '--state-dir', host.stateDirectory, '--bundle', path)).exited()
  writeFileSync(file, 'old', { mode: 0o644 })
  symlinkSync(file, `${host.store}/link.tar.gz`)
  await bundle(`${host.store}/link.tar.gz`)
  expect(readFileSync(file, 'utf8')).toBe('old')
  await bundle(file)
  expect(statSync(file).mode & 0o777).toBe(0o600)
})
