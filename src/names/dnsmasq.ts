// Runs the dnsmasq that responds to the queries, and writes the two files from which it takes the names.
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { holdsAlready, writeFileAtomically } from '../base/atomic-file.ts'
import { FlanneletteError } from '../base/errors.ts'
import { orNull } from '../base/or-null.ts'
import { attempt, commandFailure } from '../host/command.ts'
import { endProcesses, hasEnded, identify } from '../host/process.ts'
import { isOwnDnsmasq } from './dns-listeners.ts'
import { DNSMASQ_PID_FILE, NAMES_RUN_DIRECTORY, PROBE_NAME } from './name-files.ts'
import type { NamePlan, ServedName } from './name-plan.ts'

/** Each line is `ADDRESS NAME # PID`. */
const HOSTS_FILE = `${NAMES_RUN_DIRECTORY}/hosts`
const SERVERS_FILE = `${NAMES_RUN_DIRECTORY}/servers`
/** As many as the resolver of Docker allows. */
const MAX_PENDING_QUERIES = 1024
const STOP_LIMIT_MS = 2000

export class Dnsmasq {
  /** The names of the last run bridge a restart of the service, until the engine responds. */
  served: readonly ServedName[] = readHostsFile()
  #pid: number | null = null

  get hasExited(): boolean {
    return this.#pid !== null && hasEnded(this.#pid)
  }

  /** Resolves when dnsmasq listens. One that has outlived a killed service goes on. @throws FlanneletteError `port-busy`, `host-command` */
  async start(address: string): Promise<void> {
    // --bind-dynamic would refuse TCP that arrives on a bridge. A bound socket also outlasts the device that has its address.
    const listening = [`--pid-file=${DNSMASQ_PID_FILE}`, `--listen-address=${address}`, '--bind-interfaces']
    const names = ['--no-hosts', `--addn-hosts=${HOSTS_FILE}`, `--servers-file=${SERVERS_FILE}`]
    // A cache would hide a change of the host's servers.
    const others = ['--no-resolv', '--cache-size=0', `--dns-forward-max=${MAX_PENDING_QUERIES}`]
    const argv = ['dnsmasq', '--conf-file=/dev/null', ...listening, ...names, ...others, `--local=/${PROBE_NAME}/`]
    const readPid = () => Number(readFileSync(DNSMASQ_PID_FILE, 'utf8'))
    const commandLine = orNull(() => readFileSync(`/proc/${readPid()}/cmdline`, 'utf8')) ?? ''
    const isRunning = commandLine === `${argv.join('\0')}\0`
    if (!isRunning) {
      const outdated = isOwnDnsmasq({ commandLine: commandLine.split('\0') }) ? identify(readPid()) : null
      if (outdated !== null) await endProcesses([outdated], STOP_LIMIT_MS)
      await launch(argv)
    }
    this.#pid = readPid()
    if (isRunning) this.#signal('SIGHUP')
  }

  stop(): void {
    if (this.#pid === null) return
    this.#signal('SIGTERM')
    rmSync(DNSMASQ_PID_FILE, { force: true })
  }

  /** Leaves out the names whose process has ended, before the engine can give their address to another container. */
  serve(names: readonly ServedName[] = this.served): void {
    const pids = new Set(names.map(({ pid }) => pid))
    const ended = new Set([...pids].filter((pid) => !existsSync(`/proc/${pid}`)))
    if (names === this.served && ended.size === 0) return
    const served = names.filter(({ pid }) => !ended.has(pid))
    this.#replace(
      HOSTS_FILE,
      served.map(({ address, name, pid }) => `${address} ${name} # ${pid}\n`),
    )
    this.served = served
  }

  /**
   * Peers get their queries from `ownAddress`. A direct route would give them this host's address in the LAN, which the
   * firewall of a peer does not know as part of the pod network.
   */
  forward(domains: NamePlan['domains'], ownAddress: string, upstream: string): void {
    const lines = [...domains].map(([domain, server]) =>
      server === null ? `server=/${domain}/\n` : `server=/${domain}/${server}@${ownAddress}\n`,
    )
    this.#replace(SERVERS_FILE, [...lines, `server=${upstream}\n`])
  }

  #replace(path: string, lines: string[]): void {
    const text = lines.sort().join('')
    if (holdsAlready(path, text)) return
    writeFileAtomically(path, text, { mode: 0o644, durable: false })
    this.#signal('SIGHUP')
  }

  #signal(signal: NodeJS.Signals): void {
    if (this.#pid !== null && !this.hasExited) process.kill(this.#pid, signal)
  }
}

async function launch(argv: readonly string[]): Promise<void> {
  const result = await attempt(argv)
  if (result.exitCode === 0) return
  const failure = commandFailure(argv, result)
  throw result.stderr.includes(' in use') ? new FlanneletteError('port-busy', failure.message) : failure
}

function readHostsFile(): ServedName[] {
  const text = orNull(() => readFileSync(HOSTS_FILE, 'utf8')) ?? ''
  const lines = [...text.matchAll(/^(\S+) (\S+) # (\d+)$/gm)]
  return lines.map(([, address, name, pid]) => ({ address: address!, name: name!, pid: Number(pid) }))
}
