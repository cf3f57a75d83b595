// nginx under wrk.

import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { FlanneletteError } from '../../base/errors.ts'
import { withPort } from '../../base/text.ts'
import { type ServerProgram, withServer } from '../../learn/lab/responders.ts'
import type { LabPath } from '../lab-path.ts'
import type { RoundFigures } from '../result.ts'
import {
  type ClientReport,
  checkFigures,
  inOwnSession,
  measureClient,
  type PathInLab,
  runAtReceiver,
} from './client.ts'

export interface HttpLoad {
  readonly fileBytes: number
  readonly connections: number
  readonly keepAlive: boolean
}

const HTTP_PORT = 80
const MICROSECONDS: Readonly<Record<string, number>> = { us: 1, ms: 1e3, s: 1e6 }

export async function http(path: PathInLab, seconds: number, load: HttpLoad): Promise<RoundFigures> {
  const url = `http://${withPort(path.lab.sender.address, HTTP_PORT)}/file`
  // wrk leaves a response out of its percentiles if it takes longer than the timeout.
  const argv = ['wrk', '--latency', '--timeout', 10, '-t', 1, '-c', load.connections, '-d', seconds]
  if (!load.keepAlive) argv.push('--header', 'Connection: close')
  const requests = async () => parseWrk(await runAtReceiver(path, seconds, [...argv, url]))
  return withServer(prepareNginx(path.lab, load.fileBytes), path.lab.sender, () => measureClient(path, requests))
}

export function prepareNginx(
  { directory, sender }: LabPath,
  fileBytes: number,
  requestsOfConnection = 1e9,
): ServerProgram {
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
      keepalive_requests ${requestsOfConnection};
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

/** Parses the output of `wrk --latency`. @throws FlanneletteError `host-command` unless all requests succeeded */
export function parseWrk(output: string): ClientReport {
  const errors = /(Socket errors|Non-2xx or 3xx responses):.*/.exec(output)
  if (errors !== null) {
    const remedy = 'Repeat the benchmark on an idle machine.'
    throw new FlanneletteError('host-command', `requests of wrk failed: ${errors[0]}`, { remedy })
  }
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
