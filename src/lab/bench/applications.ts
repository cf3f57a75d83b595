// The loads of real applications: nginx under wrk, and redis under redis-benchmark. They run in labs only, because
// `bench serve` must not offer a redis without a password to the network.
import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { FlanneletteError } from '../../base/errors.ts'
import { withPort } from '../../base/text.ts'
import { endingWithParent } from '../../host/command.ts'
import { type LabPath, onGigabitLink } from './lab-path.ts'
import { type ServerProgram, startServerProgram } from './responders.ts'
import type { RoundFigures } from './result.ts'
import { besideBusyProcesses, type Measure, runClient, type TestPath, withCost } from './round.ts'

interface HttpLoad {
  readonly fileBytes: number
  readonly connections: number
  readonly keepAlive: boolean
}

interface ClientReport {
  readonly requests: number
  readonly requestsPerSecond: number
  /** Microseconds. */
  readonly p50: number
  /** Microseconds. */
  readonly p99: number
}

type PathInLab = TestPath & { readonly lab: LabPath }

const HTTP_PORT = 80
const HTTP_PROGRAMS = ['nginx', 'wrk']
const SMALL_FILE: HttpLoad = { fileBytes: 1000, connections: 64, keepAlive: true }
const LARGE_FILE: HttpLoad = { fileBytes: 100_000, connections: 64, keepAlive: true }
const NEW_CONNECTIONS: HttpLoad = { fileBytes: 1000, connections: 32, keepAlive: false }
const REDIS_CLIENTS = 50
const REDIS_PROBE_REQUESTS = 5000
const MICROSECONDS: Readonly<Record<string, number>> = { us: 1, ms: 1e3, s: 1e6 }

export const APPLICATION_MEASURES = {
  'http-1k': application('HTTP 1 kB, 64 connections', HTTP_PROGRAMS, (path, seconds) =>
    http(path, seconds, SMALL_FILE),
  ),
  'http-100k': application('HTTP 100 kB, 64 connections', HTTP_PROGRAMS, (path, seconds) =>
    http(path, seconds, LARGE_FILE),
  ),
  'http-close': application('HTTP 1 kB, a connection per request', HTTP_PROGRAMS, (path, seconds) =>
    http(path, seconds, NEW_CONNECTIONS),
  ),
  redis: application('redis GET, 50 clients', ['redis-server', 'redis-benchmark'], redis),
  'http-busy': application('HTTP 100 kB on a busy host', HTTP_PROGRAMS, httpOnBusyHost),
  'http-gigabit': application('HTTP 100 kB on 1 Gbit/s', HTTP_PROGRAMS, (path, seconds) =>
    onGigabitLink(path.lab, () => http(path, seconds, LARGE_FILE)),
  ),
}

function application(
  title: string,
  programs: readonly string[],
  round: (path: PathInLab, seconds: number) => Promise<RoundFigures>,
): Measure {
  return {
    title,
    figure: 'requestsPerSecond',
    programs,
    needsLab: true,
    round: (path, seconds) => round({ ...path, lab: path.lab! }, seconds),
  }
}

async function http(path: PathInLab, seconds: number, load: HttpLoad): Promise<RoundFigures> {
  const url = `http://${withPort(path.lab.sender.address, HTTP_PORT)}/file`
  // wrk leaves a response out of its percentiles if it takes longer than the timeout.
  const argv = ['wrk', '--latency', '--timeout', 10, '-t', 1, '-c', load.connections, '-d', seconds]
  if (!load.keepAlive) argv.push('--header', 'Connection: close')
  const endServer = await startServerProgram(prepareNginx(path.lab, load.fileBytes), path.lab.sender)
  try {
    return await measureClient(path, async () => parseWrk(await runAtReceiver(path, seconds, [...argv, url])))
  } finally {
    await endServer()
  }
}

/** Leaves out the machine's CPU time, because all cores are busy. */
async function httpOnBusyHost(path: PathInLab, seconds: number): Promise<RoundFigures> {
  const load = () => http(path, seconds, LARGE_FILE)
  const { cpuPerRequest: _, ...figures } = await besideBusyProcesses({ seconds, ownSessions: true }, load)
  return figures
}

/** Writes the config and the file that nginx serves. */
function prepareNginx({ directory, sender }: LabPath, fileBytes: number): ServerProgram {
  const prefix = `${directory}/nginx`
  // By default nginx would create these directories in /var/lib/nginx, and change the owner of existing ones.
  const tempPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path temp;`)
  const config = `
    daemon off;
    master_process off;
    pid nginx.pid;
    error_log stderr notice;
    events { worker_connections 1024; }
    http {
      ${tempPaths.join(' ')}
      access_log off;
      sendfile on;
      tcp_nopush on;
      keepalive_requests 1000000000;
      server { listen ${withPort(sender.address, HTTP_PORT)}; root html; }
    }`
  mkdirSync(`${prefix}/html`, { recursive: true })
  writeFileSync(`${prefix}/html/file`, randomBytes(fileBytes))
  writeFileSync(`${prefix}/nginx.conf`, config)
  return {
    argv: () => inOwnSession(['nginx', '-e', 'stderr', '-p', prefix, '-c', 'nginx.conf']),
    // nginx logs its limits after it has opened its sockets.
    ready: 'getrlimit(RLIMIT_NOFILE)',
  }
}

async function redis(path: PathInLab, seconds: number): Promise<RoundFigures> {
  const { sender, directory } = path.lab
  const server: ServerProgram = {
    argv: (address) =>
      inOwnSession(['redis-server', '--bind', address, '--protected-mode', 'no', '--save', '', '--dir', directory]),
    ready: 'Ready to accept connections',
  }
  const benchmark = async (command: 'set' | 'get', requests: number): Promise<ClientReport> => {
    const argv = ['redis-benchmark', '--csv', '-h', sender.address, '-c', REDIS_CLIENTS, '-t', command, '-n', requests]
    return { requests, ...parseRedisBenchmark(await runAtReceiver(path, seconds, argv)) }
  }
  const endServer = await startServerProgram(server, sender)
  try {
    // redis-benchmark takes no duration. A short run stores the key, and shows how many requests fill the round.
    const probe = await benchmark('set', REDIS_PROBE_REQUESTS)
    return await measureClient(path, () => benchmark('get', Math.ceil(probe.requestsPerSecond * seconds)))
  } finally {
    await endServer()
  }
}

/** With autogroups (sched(7)) a session gets its own share of the cores, as a container does. */
function inOwnSession(argv: readonly string[]): readonly string[] {
  return endingWithParent(['setsid', ...argv])
}

function runAtReceiver(path: PathInLab, seconds: number, argv: readonly (string | number)[]): Promise<string> {
  return runClient({ ...path, namespace: path.lab.receiver.namespace }, seconds, argv)
}

async function measureClient(path: TestPath, client: () => Promise<ClientReport>): Promise<RoundFigures> {
  const { outcome, machineSeconds, daemonSeconds, counts } = await withCost(path, client)
  const { requests, ...figures } = outcome
  return {
    ...figures,
    cpuPerRequest: (machineSeconds * 1e6) / requests,
    daemonCpuPerRequest: (daemonSeconds * 1e6) / requests,
    packetsPerCall: counts.packetsPerCall,
    drops: counts.drops,
  }
}

/** Parses the output of `wrk --latency`. @throws FlanneletteError `host-command` unless all requests succeeded */
export function parseWrk(output: string): ClientReport {
  const errors = /(Socket errors|Non-2xx or 3xx responses):.*/.exec(output)
  if (errors !== null) throw new FlanneletteError('host-command', `requests of wrk failed: ${errors[0]}`)
  const latency = (percent: number) => {
    const [, value, unit = ''] = new RegExp(`^ +${percent}% +([\\d.]+)(\\w+)`, 'm').exec(output) ?? []
    return Number(value) * (MICROSECONDS[unit] ?? Number.NaN)
  }
  return checkFigures('wrk', {
    requests: Number(/(\d+) requests in/.exec(output)?.[1]),
    requestsPerSecond: Number(/^Requests\/sec: +([\d.]+)/m.exec(output)?.[1]),
    p50: latency(50),
    p99: latency(99),
  })
}

/** Parses the output of `redis-benchmark --csv` for one command. @throws FlanneletteError `host-command` */
export function parseRedisBenchmark(output: string): Omit<ClientReport, 'requests'> {
  const lines = output.replaceAll('"', '').trim().split('\n')
  const [heading = [], row = []] = lines.slice(-2).map((line) => line.split(','))
  const column = (name: string) => Number(row[heading.indexOf(name)])
  return checkFigures('redis-benchmark', {
    requestsPerSecond: column('rps'),
    p50: column('p50_latency_ms') * 1000,
    p99: column('p99_latency_ms') * 1000,
  })
}

function checkFigures<T extends Record<string, number>>(program: string, figures: T): T {
  if (Object.values(figures).every((value) => value > 0)) return figures
  throw new FlanneletteError('host-command', `${program} reported no rate or no latency`)
}
