// Debian's PostgreSQL under pgbench. All rounds of a run use one database, which is removed when the process ends.
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { memoizeLast } from '../../base/memoize.ts'
import { run } from '../../host/command.ts'
import { type ServerProgram, startServerProgram } from '../../learn/lab/responders.ts'
import { quantile, type RoundFigures } from '../result.ts'
import { type ClientReport, checkFigures, measureClient, type PathInLab, runAtReceiver } from './client.ts'

export interface PostgresLoad {
  readonly clients: number
  /** One of pgbench's own scripts. */
  readonly script: 'tpcb-like' | 'select-only'
}

/** Debian installs the server outside PATH, in a folder for each version. */
const VERSIONS = '/usr/lib/postgresql'
/** PostgreSQL refuses to run as root. On SIGQUIT it ends its own children. */
export const AS_POSTGRES = ['setpriv', '--reuid=postgres', '--regid=postgres', '--clear-groups', '--pdeathsig=QUIT']
const PORT = 5432
const SET_UP_SECONDS = 120

/** Returns the path of a program of the newest installed server; without one, the name alone. */
export function postgresProgram(name: string): string {
  const versions = existsSync(VERSIONS) ? readdirSync(VERSIONS) : []
  const newestFirst = versions.sort((a, b) => Number(b) - Number(a))
  return newestFirst.map((version) => `${VERSIONS}/${version}/bin/${name}`).find(existsSync) ?? name
}

const databaseIn = memoizeLast(async (parent: string): Promise<{ directory: string; hasTables: boolean }> => {
  const directory = mkdtempSync(`${parent}/flannelette-postgres-`)
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
  await run(['chown', 'postgres:', directory])
  const initdb = [postgresProgram('initdb'), '--no-sync', '--auth=trust', directory]
  await run([...AS_POSTGRES, ...initdb], { timeoutMs: SET_UP_SECONDS * 1000 })
  // The server listens only inside the lab.
  writeFileSync(`${directory}/pg_hba.conf`, 'host all all all trust\n')
  return { directory, hasTables: false }
})

export async function postgres(path: PathInLab, seconds: number, load: PostgresLoad): Promise<RoundFigures> {
  const { sender } = path.lab
  const database = await databaseIn(tmpdir())
  // Without fsync, so that the disk is not measured, and without a local socket.
  const flags = ['-F', '-k', '', '-p', PORT, '-D', database.directory]
  const server: ServerProgram = {
    argv: (address) => [...AS_POSTGRES, 'setsid', postgresProgram('postgres'), '-h', address, ...flags],
    ready: 'ready to accept connections',
    endSignal: 'SIGINT',
  }
  const pgbench = [postgresProgram('pgbench'), '-h', sender.address, '-p', PORT, '-U', 'postgres', 'postgres']
  const logs = mkdtempSync(`${path.lab.directory}/pgbench-`)
  const endServer = await startServerProgram(server, sender)
  try {
    if (!database.hasTables) await runAtReceiver(path, SET_UP_SECONDS, [...pgbench, '--initialize'])
    database.hasTables = true
    const words = ['-n', '-b', load.script, '-c', load.clients, '-T', seconds, '--log', `--log-prefix=${logs}/log`]
    return await measureClient(path, async () => {
      const output = await runAtReceiver(path, seconds, [...pgbench, ...words])
      const log = readdirSync(logs).map((name) => readFileSync(`${logs}/${name}`, 'latin1'))
      return parsePgbench(output, log.join(''))
    })
  } finally {
    rmSync(logs, { recursive: true })
    await endServer()
  }
}

/** The third column of the log has the microseconds of a transaction. @throws FlanneletteError `host-command` */
export function parsePgbench(output: string, log: string): ClientReport {
  const latencies = [...log.matchAll(/^\d+ \d+ (\d+) /gm)].map(([, microseconds]) => Number(microseconds))
  return checkFigures('pgbench', {
    requests: latencies.length,
    requestsPerSecond: Number(/^tps = ([\d.]+)/m.exec(output)?.[1]),
    p50: quantile(latencies, 0.5),
    p99: quantile(latencies, 0.99),
  })
}
