// redis under redis-benchmark.
import { type ServerProgram, startServerProgram } from '../responders.ts'
import type { RoundFigures } from '../result.ts'
import {
  type ClientReport,
  checkFigures,
  inOwnSession,
  measureClient,
  type PathInLab,
  runAtReceiver,
} from './client.ts'

export interface RedisLoad {
  readonly command: 'set' | 'get'
  readonly valueBytes: number
}

const REDIS_CLIENTS = 50
const REDIS_PROBE_REQUESTS = 5000

export async function redis(path: PathInLab, seconds: number, load: RedisLoad): Promise<RoundFigures> {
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
  const endServer = await startServerProgram(server, sender)
  try {
    // redis-benchmark takes no duration. A short run stores the key, and shows how many requests fill the round.
    const probe = await benchmark('set', REDIS_PROBE_REQUESTS)
    return await measureClient(path, () => benchmark(load.command, Math.ceil(probe.requestsPerSecond * seconds)))
  } finally {
    await endServer()
  }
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
