// The loads of real applications. They run in labs only, because `bench serve` must not offer a database without a password to
// the network.

import { type ServerProgram, withServer } from '../../learn/lab/responders.ts'
import { onLimitedLink } from '../lab-path.ts'
import type { Figure, RoundFigures } from '../result.ts'
import { besideBusyProcesses, type Measure } from '../round.ts'
import { duringBulk } from '../streams.ts'
import type { PathInLab } from './client.ts'
import { type ClientReport, checkFigures, inOwnSession, measureClient, runAtReceiver } from './client.ts'
import { type HttpLoad, http } from './http.ts'
import { type PostgresLoad, postgres } from './postgres.ts'
import { sshCopy } from './ssh.ts'

type Round = (path: PathInLab, seconds: number) => Promise<RoundFigures>

const HTTP_PROGRAMS = ['nginx', 'wrk']
const SMALL_FILE: HttpLoad = { fileBytes: 1000, connections: 64, keepAlive: true }
const LARGE_FILE: HttpLoad = { fileBytes: 100_000, connections: 64, keepAlive: true }
const NEW_CONNECTIONS: HttpLoad = { fileBytes: 1000, connections: 32, keepAlive: false }
const ONE_CLIENT: HttpLoad = { ...SMALL_FILE, connections: 1 }
/** Milliseconds for the downloads to open their windows. */
const DOWNLOAD_LEAD_MS = 800
/** Milliseconds for the downloads to fill the queue of a slow card. */
const FULL_QUEUE_LEAD_MS = 1500
/** A round behind a full queue is this much longer than others, because one request can take most of a second. */
const FULL_QUEUE_LENGTH = 3

export const APPLICATION_MEASURES = {
  'http-1k': ofHttp('HTTP 1 kB, 64 connections', SMALL_FILE),
  'http-100k': ofHttp('HTTP 100 kB, 64 connections', LARGE_FILE),
  'http-close': ofHttp('HTTP 1 kB, a connection per request', NEW_CONNECTIONS),
  redis: ofRedis('redis GET, 50 clients', { command: 'get', valueBytes: 3 }),
  'http-busy': onBusyHost('HTTP 100 kB on a busy host', LARGE_FILE),
  'http-gigabit': application('HTTP 100 kB on 1 Gbit/s', HTTP_PROGRAMS, (path, seconds) =>
    onLimitedLink(path.lab, 'gigabit', () => http(path, seconds, LARGE_FILE)),
  ),
}

/** Few clients, and requests of middle size. */
export const CLIENT_MEASURES = {
  'postgres-1': ofPostgres('PostgreSQL, 1 client', { clients: 1, script: 'tpcb-like' }),
  'one-1k': ofHttp('HTTP 1 kB, 1 client', ONE_CLIENT),
  'one-100k': ofHttp('HTTP 100 kB, 1 client', { ...LARGE_FILE, connections: 1 }),
  'one-busy': onBusyHost('HTTP 1 kB, 1 client on a busy host', ONE_CLIENT),
  'beside-4': besideDownloads(4),
  'beside-8': besideDownloads(8),
  'postgres-16': ofPostgres('PostgreSQL, 16 clients', { clients: 16, script: 'select-only' }),
  'http-20k': ofHttp('HTTP 20 kB, 64 connections', { ...LARGE_FILE, fileBytes: 20_000 }),
  'redis-4k': ofRedis('redis SET 4 kB, 50 clients', { command: 'set', valueBytes: 4000 }),
}

/** Programs that fill a link of 100 Mbit/s. The link decides their rate, so their figure is the CPU time. */
export const SLOW_LINK_MEASURES = {
  'ssh-100mbit': onSlowLink('SSH copy on 100 Mbit/s', 'cpuPerGbit', ['sshd', 'ssh', 'ssh-keygen'], sshCopy),
  'http-100mbit': onSlowLink('HTTP 100 kB, 4 clients on 100 Mbit/s', 'cpuPerRequest', HTTP_PROGRAMS, (path, seconds) =>
    http(path, seconds, { ...LARGE_FILE, connections: 4 }),
  ),
}

/** Downloads fill the long queue of a slow card. They always use CUBIC, because BBR would keep the queue short. */
export const REQUESTS_ON_SLOW_CARD: Measure = {
  ...application('HTTP 1 kB beside 4 CUBIC downloads on 100 Mbit/s', HTTP_PROGRAMS, (path, seconds) =>
    onLimitedLink(path.lab, '100mbit-fifo', () =>
      requestsBeside(path, FULL_QUEUE_LENGTH * seconds, ['--parallel=4', '--congestion=cubic'], FULL_QUEUE_LEAD_MS),
    ),
  ),
  length: FULL_QUEUE_LENGTH + 1,
}

function application(title: string, programs: readonly string[], round: Round): Measure {
  return {
    title,
    figure: 'requestsPerSecond',
    programs,
    needsLab: true,
    round: (path, seconds) => round({ ...path, lab: path.lab! }, seconds),
  }
}

function onSlowLink(title: string, figure: Figure, programs: readonly string[], round: Round): Measure {
  const limited: Round = (path, seconds) => onLimitedLink(path.lab, '100mbit', () => round(path, seconds))
  return { ...application(title, programs, limited), figure }
}

function ofHttp(title: string, load: HttpLoad): Measure {
  return application(title, HTTP_PROGRAMS, (path, seconds) => http(path, seconds, load))
}

function ofRedis(title: string, load: RedisLoad): Measure {
  return application(title, ['redis-server', 'redis-benchmark'], (path, seconds) => redis(path, seconds, load))
}

function ofPostgres(title: string, load: PostgresLoad): Measure {
  return application(title, ['postgres'], (path, seconds) => postgres(path, seconds, load))
}

/** Leaves out the machine's CPU time, because all cores are busy. */
function onBusyHost(title: string, load: HttpLoad): Measure {
  return application(title, HTTP_PROGRAMS, async (path, seconds) => {
    const requests = () => http(path, seconds, load)
    const { cpuPerRequest: _, ...figures } = await besideBusyProcesses({ seconds, ownSessions: true }, requests)
    return figures
  })
}

function besideDownloads(count: number): Measure {
  const round: Round = (path, seconds) => requestsBeside(path, seconds, [`--parallel=${count}`], DOWNLOAD_LEAD_MS)
  return { ...application(`HTTP 1 kB beside ${count} downloads`, HTTP_PROGRAMS, round), length: 1.5 }
}

/** Leaves out the CPU time, most of which belongs to the downloads. */
async function requestsBeside(
  path: PathInLab,
  seconds: number,
  iperfFlags: readonly string[],
  leadMs: number,
): Promise<RoundFigures> {
  const requests = () => http(path, seconds, { ...SMALL_FILE, connections: 4 })
  const all = await duringBulk(path, seconds, [iperfFlags], requests, leadMs)
  const { cpuPerRequest: _machine, daemonCpuPerRequest: _daemons, ...figures } = all
  return figures
}

interface RedisLoad {
  readonly command: 'set' | 'get'
  readonly valueBytes: number
}

const REDIS_CLIENTS = 50
const REDIS_PROBE_REQUESTS = 5000

async function redis(path: PathInLab, seconds: number, load: RedisLoad): Promise<RoundFigures> {
  const { sender, directory } = path.lab
  const server: ServerProgram = {
    argv: (address) =>
      inOwnSession(['redis-server', '--bind', address, '--protected-mode', 'no', '--save', '', '--dir', directory]),
    ready: 'Ready to accept connections',
  }
  const benchmark = async (command: 'set' | 'get', requests: number): Promise<ClientReport> => {
    const argv = ['redis-benchmark', '--csv', '-h', sender.address, '-c', REDIS_CLIENTS, '-t', command, '-n', requests]
    return { requests, ...parseRedisBenchmark(await runAtReceiver(path, seconds, [...argv, '-d', load.valueBytes])) }
  }
  return withServer(server, sender, async () => {
    // redis-benchmark takes no duration. A short run stores the key, and shows how many requests fill the round.
    const probe = await benchmark('set', REDIS_PROBE_REQUESTS)
    return await measureClient(path, () => benchmark(load.command, Math.ceil(probe.requestsPerSecond * seconds)))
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
