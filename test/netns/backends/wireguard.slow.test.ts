// The backend `wireguard` with wireguard-go: two nodes, the life of the program, and starts that must fail.
// @module-tag daemon
// @module-tag wireguard-go
import { cpSync, existsSync, readFileSync, renameSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, test } from 'vitest'
import { readProgram } from '../../../src/daemon/backend/wireguard/program-socket.ts'
import { attempt, run } from '../../../src/host/command.ts'
import { identify, isAlive } from '../../../src/host/process.ts'
import { ip } from '../../support/host/own-namespace.ts'
import { untilAnswered } from '../../support/lab/answered.ts'
import {
  CONFIG,
  flannelette,
  type Host,
  leasesIn,
  type RunningDaemon,
  readyDaemon,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'
import { PRESHARED_KEY, sessionsOf, wireguardFlags } from '../../support/lab/wireguard-hosts.ts'

const PROGRAM = ['--dataplane=userspace']

/** Stands for boringtun, whose answer to `get` has `own_public_key` in place of `private_key`. It ends with its device. */
const KEYLESS_PROGRAM = `#!${process.execPath}
const [device, role] = process.argv.slice(2)
const path = '/var/run/wireguard/' + device + '.sock'
if (role === undefined) {
  require('child_process').fork(__filename, [device, 'server'], { detached: true, stdio: 'ignore' }).on('message', () => process.exit())
} else {
  const answer = (socket) => socket.on('data', () => socket.end('own_public_key=${'1'.repeat(64)}\\nerrno=0\\n\\n'))
  const server = require('net').createServer(answer).listen(path, () => process.send('listening'))
  const hasDevice = () => require('fs').readFileSync('/proc/net/dev', 'utf8').includes(device)
  setInterval(() => hasDevice() || server.close(() => process.exit()), 20)
}`

function hosts(): [Host, Host] {
  const both = twoHosts()
  writeConfig(both[0].store, { ...CONFIG, Backend: { Type: 'wireguard', PSK: PRESHARED_KEY } })
  return both
}

const programOf = (daemon: RunningDaemon) => daemon.status?.wireguard?.devices[0]?.pid ?? null
const codesOf = (daemon: RunningDaemon) => daemon.status?.conditions?.map(({ code }) => code)

test('a session outlives the daemon; a program that dies is replaced, and ends with the device', async () => {
  const [host, peer] = hosts()
  const { namespace, stateDirectory } = host
  const program = `${stateDirectory}-wireguard`
  symlinkSync((await run(['sh', '-c', 'command -v wireguard-go'])).trim(), program)
  const flags = [...PROGRAM, ...wireguardFlags(host), `--wireguard-program=${program}`]
  const [first, other] = await Promise.all([
    readyDaemon(host, 1, flags),
    readyDaemon(peer, 1, [...PROGRAM, ...wireguardFlags(peer)]),
  ])
  // No pod has sent anything.
  await expect.poll(() => first.status?.peers[0]?.state).toBe('active')
  const { lastHandshake } = sessionsOf(first.status!)[0]!
  const text = await run(flannelette('status', '-o', 'wide', '--state-dir', stateDirectory), { namespace })
  expect(text).toMatch(/HANDSHAKE +SENT +RECEIVED[\s\S]* active +\d+s ago +\d+ B +\d+ B .*192\.0\.2\.2:51820/)
  expect(first.warnings).toEqual([])

  const socket = `${stateDirectory}.sockets/flannel-wg.sock`
  expect(statSync(socket).mode & 0o077).toBe(0)
  const { peers } = await readProgram(socket)
  expect([...peers.values()]).toMatchObject([{ presharedKey: PRESHARED_KEY, subnets: [other.status!.lease!.subnet] }])

  const { overlayAddress } = first
  const pid = programOf(first)!
  await first.end('SIGKILL')
  await untilAnswered(peer.namespace, overlayAddress)
  const daemon = await readyDaemon(host, 1, [...flags, '--on-exit=remove'])
  expect([programOf(daemon), sessionsOf(daemon.status!)[0]!.lastHandshake]).toEqual([pid, lastHandshake])

  renameSync(program, `${program}.away`)
  process.kill(pid, 'SIGKILL')
  await expect.poll(() => codesOf(daemon)).toContain('wireguard-failed')
  expect(daemon.status!.peers[0]!.state).toBe('pending')
  expect(ip('-n', namespace, 'route', 'get', other.overlayAddress)).toContain('dev flannel-wg')
  renameSync(`${program}.away`, program)
  await expect.poll(() => codesOf(daemon)).toEqual(['wireguard-restarted'])
  await untilAnswered(peer.namespace, overlayAddress)

  const secrets = [PRESHARED_KEY, readFileSync(`${stateDirectory}.key`, 'utf8')]
  const visible = first.output + daemon.output + JSON.stringify(daemon.status)
  expect(secrets.filter((secret) => visible.includes(secret))).toEqual([])

  const last = identify(programOf(daemon)!)!
  expect((await daemon.end('SIGTERM')).exitCode).toBe(0)
  expect([isAlive(last), (await attempt(['ip', 'link', 'show', 'flannel-wg'], { namespace })).exitCode]).toEqual([
    false,
    1,
  ])
})

test('a copy of the disk makes a new key, and reaches the original, which keeps key and lease', async () => {
  const [host, copy] = hosts()
  const original = await readyDaemon(host, 0, [...PROGRAM, ...wireguardFlags(host)])
  const keyOf = ({ stateDirectory }: Host) => readFileSync(`${stateDirectory}.key`, 'utf8')
  const key = keyOf(host)
  cpSync(`${host.stateDirectory}.key`, `${copy.stateDirectory}.key`)
  cpSync(`${host.stateDirectory}/lease.json`, `${copy.stateDirectory}/lease.json`)
  const later = await readyDaemon(copy, 1, [...PROGRAM, ...wireguardFlags(copy)])
  await untilAnswered(copy.namespace, original.overlayAddress)
  expect(keyOf(host)).toBe(key)
  expect(keyOf(copy)).not.toBe(key)
  expect(later.warnings).toContainEqual(expect.stringContaining('made a new WireGuard key: the lease of 192.0.2.1'))
  expect(original.warnings).toEqual([])
})

test('cleanup ends the program, and removes the key beside subnet.env', async () => {
  const [host] = hosts()
  const { namespace, stateDirectory, subnetFile } = host
  const flags = wireguardFlags(host).filter((flag) => !flag.includes('key-file'))
  const daemon = await readyDaemon(host, 0, [...PROGRAM, ...flags])
  const program = identify(programOf(daemon)!)!
  const keyFile = `${dirname(subnetFile)}/wgkey`
  await daemon.end('SIGTERM')
  expect([isAlive(program), existsSync(keyFile)]).toEqual([true, true])
  await run(flannelette('cleanup', '--yes', '--state-dir', stateDirectory, '--subnet-file', subnetFile), { namespace })
  await expect.poll(() => [isAlive(program), existsSync(keyFile)]).toEqual([false, false])
})

test('a program that does not report its private key is refused, and the next start can use another', async () => {
  const [host] = hosts()
  const program = `${host.stateDirectory}-keyless`
  writeFileSync(program, KEYLESS_PROGRAM, { mode: 0o755 })
  const flags = [...PROGRAM, ...wireguardFlags(host)]
  const daemon = startDaemon(host, [...flags, `--wireguard-program=${program}`])
  expect(await daemon.exited()).toBe(1)
  expect(daemon.messages.join()).toContain('cannot serve as WireGuard: its socket does not report the private key')
  expect(leasesIn(host.store)).toEqual([])
  expect(ip('-n', host.namespace, 'link')).not.toContain('flannel-wg')
  await readyDaemon(host, 0, flags)
})

test('a missing program fails the start, which leaves neither a lease nor a key', async () => {
  const [host] = hosts()
  const daemon = startDaemon(host, [...PROGRAM, ...wireguardFlags(host), '--wireguard-program=no-such-wireguard'])
  expect(await daemon.exited()).toBe(1)
  expect(daemon.messages.join()).toContain('the program `no-such-wireguard` is missing')
  expect([leasesIn(host.store), existsSync(`${host.stateDirectory}.key`)]).toEqual([[], false])
})
