// Takeovers with every backend, dataplane and driver, on etcd, under probes, and as systemd runs them.

import { spawn } from 'node:child_process'
import { cpSync, rmSync, symlinkSync } from 'node:fs'
import { resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { endProcesses, identify } from '../../../src/host/process.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import { wordsOf } from '../../../src/model/instances/daemon-arguments.ts'
import { readStatusFile } from '../../../src/model/instances/status-source.ts'
import { networkOnEtcd, startOnEtcd, stateOf, Underlay } from '../../support/etcd/etcd-network.ts'
import { datagramReceiver } from '../../support/host/datagram-receiver.ts'
import { execIn } from '../../support/host/own-namespace.ts'
import { skipWithoutRawSocket } from '../../support/host/raw-socket-here.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import {
  CONFIG,
  daemonArguments,
  networkStateOf,
  RunningDaemon,
  readyDaemon,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'
import { downAtEnd } from '../../support/lab/lab-under-test.ts'
import { SteadyPing } from '../../support/lab/steady-ping.ts'
import { pingedNode, refusalOf, replace } from '../../support/scenarios/takeover.ts'

const DUAL = { EnableIPv6: true, IPv6Network: 'fd00:10:244::/56' }

test.for<[string, string, object]>([
  ['dual stack', '--source-ports=256', DUAL],
  ['dual stack', '--dataplane=kernel', DUAL],
  ['IPv6 only', '--driver=dgram', { ...DUAL, EnableIPv4: false }],
  ['vxlan', '--driver=raw', {}],
  ['udp', '--driver=plain --workers=2 --outer-df=set', { Backend: { Type: 'udp' } }],
  ['direct routing', '--dataplane=auto', { Backend: { Type: 'vxlan', DirectRouting: true } }],
  ['host-gw', '--ip-masq', { EnableNFTables: true, Backend: { Type: 'host-gw' } }],
])('%s with %s: two takeovers lose no ping and change nothing', async ([, flags, config], context) => {
  if (flags === '--driver=raw') skipWithoutRawSocket(context)
  const { host, first, successor, lost } = await pingedNode(flags.split(' '), config)
  const { node, features, entropy } = first.status!
  const network = networkStateOf(host)
  const last = await replace(await replace(first, successor()), successor())
  expect(await lost()).toEqual([])
  expect(last.status).toMatchObject({ state: 'ready', node, features, entropy })
  expect(networkStateOf(host)).toEqual(network)
})

test('without a running daemon the node starts; a successor keeps the network config; extension refuses', async () => {
  const [host] = twoHosts()
  const successor = () => startDaemon(host, ['--take-over', '--allow-extension'])
  writeConfig(host.store, { ...CONFIG, Backend: { Type: 'alloc' } })
  const first = await readyDaemon(host, 0, ['--take-over'])
  writeConfig(host.store, { ...CONFIG, Backend: { Type: 'extension' } })
  const second = await replace(first, successor())
  expect(second.status?.dataplane).toBe('none')
  await second.end('SIGTERM')
  await readyDaemon(host, 0, ['--allow-extension'])
  expect(await refusalOf(successor())).toContain('the commands of the extension backend cannot run in two daemons')
})

test('a daemon whose files an upgrade has removed hands over and ends well', async () => {
  const [host] = twoHosts()
  const installed = temporaryDirectory()
  for (const path of ['dist/src', 'dist/dataplane', 'package.json'])
    cpSync(path, `${installed}/${path}`, { recursive: true })
  symlinkSync(resolve('node_modules'), `${installed}/node_modules`)
  const first = new RunningDaemon(host, daemonArguments(host).with(1, `${installed}/dist/src/main.js`))
  await first.ready(0)
  rmSync(`${installed}/dist`, { recursive: true })
  await replace(first, startDaemon(host, ['--take-over']))
})

test('a lab knows the successor as the daemon of its host', async () => {
  downAtEnd('takeover')
  const lab = await Lab.up({ name: 'takeover', hosts: 2 })
  const before = lab.host('host1').daemonPid!
  const command = ['sh', '-c', '"$@" --take-over --detach 2>/dev/null', 'sh', ...wordsOf(before)]
  expect(await lab.exec('host1', command, { timeoutMs: 60_000 })).toMatchObject({ exitCode: 0 })
  await expect.poll(() => lab.host('host1').daemonPid).not.toBe(before)
  expect(lab.host('host1')).toMatchObject({ alive: true, status: { state: 'ready' } })
})

/** Asks /readyz on new connections until its standard input ends; prints the different outcomes. */
const PROBES = `
  const { get } = await import('node:http')
  const seen = new Set()
  const ask = (done) => get('http://127.0.0.1:9400/readyz', { agent: false }, (answer) => done(answer.resume().statusCode))
  for (process.stdin.resume(); !process.stdin.readableEnded; ) {
    seen.add(await new Promise((done) => ask(done).on('error', ({ code }) => done(code))))
  }
  console.log([...seen].join())`

test('every probe is answered with 200 during takeovers, and a port that is no longer wanted is closed', async () => {
  const [host] = twoHosts()
  const first = await readyDaemon(host, 0, ['--healthz-port=9400', '--metrics-address=:9401'])
  const probes = spawn('ip', ['netns', 'exec', host.namespace, process.execPath, '--input-type=module', '-e', PROBES])
  onTestFinished(() => void probes.kill('SIGKILL'))
  const successor = () => startDaemon(host, ['--take-over', '--healthz-port=9400', '--metrics-address=:9402'])
  await replace(await replace(first, successor()), successor())
  probes.stdin.end()
  expect(await text(probes.stdout)).toBe('200\n')
  expect(
    execIn(host.namespace, 'ss', '-Hltn')
      .match(/:94\d\d/g)
      ?.sort(),
  ).toEqual([':9400', ':9402'])
})

test('on etcd a takeover writes nothing, refuses another store, and works during an outage', async () => {
  const { first: host, third: kernelPeer, etcd, one } = await networkOnEtcd(new Underlay())
  const successor = (...more: string[]) => startOnEtcd(host, [etcd], ['--take-over', ...more])
  const ping = new SteadyPing(kernelPeer.namespace, one.overlayAddress)
  const { revision } = etcd
  expect(await refusalOf(successor('--etcd-prefix=/other'))).toContain("does not hold the running daemon's lease")
  expect(await refusalOf(successor('--etcd-endpoints=http://127.0.0.1:1'))).toContain('Correct the store flags')
  const second = await replace(one, successor())
  expect(etcd.revision).toBe(revision)
  await etcd.end('SIGTERM')
  await stateOf(second, 'degraded', 10_000)
  const last = await replace(second, successor())
  etcd.run()
  await etcd.ready()
  await stateOf(last, 'ready', 10_000)
  expect((await ping.end()).lost).toEqual([])
})

test('a reload names the new main process, which feeds the watchdog; a process outside the unit is refused', async () => {
  const [host] = twoHosts()
  const socket = `${host.stateDirectory}.notify`
  const received = datagramReceiver(socket)
  const inUnit = ['env', 'INVOCATION_ID=1']
  const service = [`NOTIFY_SOCKET=${socket}`, 'WATCHDOG_USEC=400000']
  const messages: string[] = []
  const reader = setInterval(() => messages.push(...received()), 20)
  onTestFinished(() => clearInterval(reader))
  const first = new RunningDaemon(host, [...inUnit, ...service, ...daemonArguments(host)])
  await first.ready(0)
  expect(await refusalOf(startDaemon(host, ['--take-over']))).toContain('systemctl reload')
  const reload = (...more: string[]) => {
    const command = [...inUnit, ...daemonArguments(host, ['--take-over', '--detach', ...more])]
    return new RunningDaemon(host, ['sh', '-c', '"$@" 2>/dev/null', 'sh', ...command]).exited()
  }
  expect(await reload('--workers=2')).toBe(1)
  expect(await reload()).toBe(0)
  const { pid } = readStatusFile(host.stateDirectory)
  onTestFinished(() => endProcesses([identify(pid)!], 5000))
  expect(await first.exited()).toBe(0)
  await expect.poll(() => messages).toContain(`MAINPID=${pid}\nWATCHDOG=1`)
  expect(messages.splice(0)).not.toContain('STOPPING=1')
  await expect.poll(() => messages).toContain('WATCHDOG=1')
})
