// Runs the dnsmasq that responds to the queries, and writes the two files from which it takes the names.
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { holdsAlready, writeFileAtomically } from '../base/atomic-file.ts'
import { orNull } from '../base/or-null.ts'
import { run } from '../host/command.ts'
import { hasEnded } from '../host/process.ts'
import { DNSMASQ_PID_FILE, NAMES_RUN_DIRECTORY } from '../model/names/name-files.ts'
import type { NamePlan, ServedName } from '../model/names/name-plan.ts'

/** Each line is `ADDRESS NAME # PID`. */
const HOSTS_FILE = `${NAMES_RUN_DIRECTORY}/hosts`
const SERVERS_FILE = `${NAMES_RUN_DIRECTORY}/servers`

export class Dnsmasq {
  /** The names of the last run bridge a restart of the service, until the engine responds. */
  served: readonly ServedName[] = readHostsFile()
  #pid: number | null = null

  get hasExited(): boolean {
    return this.#pid !== null && hasEnded(this.#pid)
  }

  /** Resolves when dnsmasq listens. One that has outlived a killed service goes on. @throws FlanneletteError `host-command` */
  async start(address: string): Promise<void> {
    // --bind-dynamic follows the address to a new device.
    const listening = [`--pid-file=${DNSMASQ_PID_FILE}`, `--listen-address=${address}`, '--bind-dynamic']
    const names = ['--no-hosts', `--addn-hosts=${HOSTS_FILE}`, `--servers-file=${SERVERS_FILE}`]
    const argv = ['dnsmasq', '--conf-file=/dev/null', ...listening, ...names, '--domain-needed', '--no-negcache']
    const readPid = () => Number(readFileSync(DNSMASQ_PID_FILE, 'utf8'))
    const isRunning = orNull(() => readFileSync(`/proc/${readPid()}/cmdline`, 'utf8')) === `${argv.join('\0')}\0`
    if (!isRunning) await run(argv)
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

  forward(domains: NamePlan['domains']): void {
    this.#replace(
      SERVERS_FILE,
      [...domains].map(([domain, server]) => `server=/${domain}/${server ?? ''}\n`),
    )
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

function readHostsFile(): ServedName[] {
  const text = orNull(() => readFileSync(HOSTS_FILE, 'utf8')) ?? ''
  const lines = [...text.matchAll(/^(\S+) (\S+) # (\d+)$/gm)]
  return lines.map(([, address, name, pid]) => ({ address: address!, name: name!, pid: Number(pid) }))
}
