// A daemon as operators see it: health probes before and after it is ready, metrics of real packets, `flannelette status` of
// a running and a dead daemon, and its notifications to systemd.
import { spawnSync } from 'node:child_process'
import { closeSync, fstatSync, openSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { datagramReceiver } from '../../support/host/datagram-receiver.ts'
import { execIn, linesOf } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import {
  CONFIG,
  daemonArguments,
  flannelette,
  type Host,
  RunningDaemon,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'

const PORTS = ['--healthz-ip', '127.0.0.1', '--healthz-port', '8081', '--metrics-address', ':9401']

/** Status code and body of a request on the host itself; the code is 0 when nothing answers. */
function request({ namespace }: Host, url: string): { code: number; body: string } {
  const script = `const print = (code, body) => console.log(JSON.stringify({ code, body }))
    fetch('${url}').then(async (answer) => print(answer.status, await answer.text()), (error) => print(0, String(error.cause)))`
  return JSON.parse(execIn(namespace, process.execPath, '-e', script))
}

/** Local addresses and ports of sockets on the host, in order. */
function listeners({ namespace }: Host, protocol: 'udp' | 'tcp'): string[] {
  return linesOf(execIn(namespace, 'ss', '-Hln', `--${protocol}`))
    .map((line) => line.split(' ')[3]!)
    .sort()
}

function status(host: Host, ...args: string[]): { code: number | null; out: string } {
  const [program, ...rest] = flannelette('status', '--state-dir', host.stateDirectory, ...args)
  const { status: code, stdout } = spawnSync(program!, rest, { encoding: 'utf8' })
  return { code, out: stdout }
}

test('probes and status follow a node from waiting through ready to dead, and metrics count its packets', async () => {
  const [a, b] = twoHosts()
  rmSync(join(a.store, 'config'))
  const daemon = startDaemon(a, PORTS)
  await expect.poll(() => request(a, 'http://127.0.0.1:8081/healthz').code).toBe(200)
  expect(request(a, 'http://127.0.0.1:8081/readyz')).toMatchObject({
    code: 503,
    body: expect.stringContaining('[-] lease: this node has no lease yet'),
  })
  await expect.poll(() => status(a)).toMatchObject({ code: 1, out: expect.stringContaining('starting') })

  writeConfig(a.store, CONFIG)
  const other = startDaemon(b)
  await daemon.ready(1)
  await other.ready(1)
  expect(status(a, '--wait', '--for', 'peers=1', '--timeout', '20s').code).toBe(0)
  expect(request(a, 'http://127.0.0.1:8081/readyz')).toEqual({ code: 200, body: 'flanneld is ready\n' })
  expect(request(a, 'http://127.0.0.1:8081/metrics').code).toBe(404)

  // No socket listens on all addresses: the tunnel has the underlay's address, the other services loopback.
  expect(listeners(a, 'udp')).toContain('192.0.2.1:8472')
  expect(listeners(a, 'udp').filter((socket) => !socket.startsWith('192.0.2.1:'))).toEqual([])
  expect(listeners(a, 'tcp')).toEqual(['127.0.0.1:8081', '127.0.0.1:9401'])

  // Exactly three requests. Ping may not wait for the last answer, and a packet is counted after it was passed on.
  execIn(a.namespace, 'ping', '-c', '3', '-i', '0.1', '-W', '5', other.overlayAddress)
  const traffic = { receivedPackets: 3, sentPackets: 3 }
  await expect
    .poll(() => JSON.parse(status(a, '-o', 'json').out))
    .toMatchObject({
      daemon: 'running',
      ready: true,
      warnings: [],
      status: { peers: [{ state: 'active', traffic }] },
    })
  const { body } = request(a, 'http://127.0.0.1:9401/metrics')
  const value = (series: string) => {
    const line = body.split('\n').find((text) => text.startsWith(series))
    return Number(line?.split(' ').at(-1))
  }
  expect(value('flannelette_packets_total{direction="outbound",side="underlay"}')).toBeGreaterThanOrEqual(3)
  expect(value('flannelette_peer_last_receive_timestamp_seconds{node="192.0.2.2"}')).toBeGreaterThan(
    Date.now() / 1000 - 60,
  )
  expect(value('flannelette_store_requests_total{operation="acquire",result="ok"}')).toBe(1)
  expect(value('flannelette_forwarding_entries')).toBe(1)
  const workerSeconds = value('flannelette_worker_cpu_seconds_total{worker="0"}')
  expect(workerSeconds).toBeGreaterThan(0)
  expect(workerSeconds).toBeLessThan(value('process_cpu_seconds_total'))

  await daemon.end('SIGKILL')
  expect(status(a)).toMatchObject({ code: 4, out: expect.stringContaining('192.0.2.1 not answering') })
})

test('systemd is notified of readiness, status, watchdog and stop; a reload ends nothing', async () => {
  const [host] = twoHosts()
  const path = join(host.stateDirectory, '..', 'notify')
  const received = datagramReceiver(path)
  const environment = [`NOTIFY_SOCKET=${path}`, 'WATCHDOG_USEC=1000000']
  const daemon = new RunningDaemon(host, ['env', ...environment, ...daemonArguments(host)])
  const notified: string[] = []
  const all = () => {
    notified.push(...received())
    return notified
  }
  await expect.poll(all).toContain('READY=1')
  await expect.poll(all).toContain('WATCHDOG=1')
  process.kill(daemon.pid, 'SIGHUP')
  await expect.poll(() => daemon.output).toContain('"event":"reload"')
  expect((await daemon.end('SIGTERM')).exitCode).toBe(0)
  const lines = all().filter((line) => !line.startsWith('WATCHDOG'))
  expect(lines[0]).toMatch(/^STATUS=starting: no lease yet/)
  expect(lines.indexOf('READY=1')).toBeGreaterThan(0)
  expect(lines.join('\n')).toMatch(/STATUS=ready: 10\.244\.\d+\.0\/24, 0 peers, \d+ packets? dropped/)
  expect(lines.at(-1)).toBe('STOPPING=1')
})

test.each([
  [
    [],
    /^<3>flannelette: unknown option '--etcd-endpoint' \(Did you mean --etcd-endpoints\?\)\. .*`flannelette run --help`\.\n$/,
  ],
  [['--log-format=json'], /^<3>\{"level":"fatal"[^\n]*"code":"usage"[^\n]*unknown option '--etcd-endpoint'[^\n]*\}\n$/],
])('under systemd a start with %j that fails is an error in the journal, in one line', (args, line) => {
  const path = join(temporaryDirectory(), 'journal')
  const journal = openSync(path, 'w')
  const { dev, ino } = fstatSync(journal)
  const env = { ...process.env, JOURNAL_STREAM: `${dev}:${ino}` }
  const [program, ...rest] = flannelette('run', ...args, '--etcd-endpoint=http://192.0.2.9:2379')
  const { status: code } = spawnSync(program!, rest, { env, stdio: ['ignore', 'ignore', journal] })
  closeSync(journal)
  expect([code, readFileSync(path, 'utf8')]).toEqual([2, expect.stringMatching(line)])
})

test('a health port that is in use ends the start', async () => {
  const [host, other] = twoHosts()
  const first = startDaemon(other, PORTS)
  await expect.poll(() => request(other, 'http://127.0.0.1:8081/healthz').code).toBe(200)
  const second = new RunningDaemon(other, daemonArguments({ ...host, namespace: other.namespace }, PORTS))
  expect(await second.exited()).toBe(1)
  expect(second.messages.join()).toMatch(/cannot listen on 127\.0\.0\.1:\d+.*--healthz-port/)
  await first.end('SIGTERM')
})
