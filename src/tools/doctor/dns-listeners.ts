// Finds the program of the host that listens on port 53 of all addresses.
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { orNull } from '../../base/or-null.ts'
import { readRegularFile } from '../../base/own-file.ts'
import { attempt, isInstalled, run } from '../../host/command.ts'

export interface DnsListener {
  readonly program: string
  readonly pid: number
  /** The service whose main process it is. */
  readonly unit: string | null
  /** Present for dnsmasq. */
  readonly dnsmasq?: DnsmasqConfig
}

interface DnsmasqConfig {
  /** `null` if it reads no file of this host, as in a container. */
  readonly file: string | null
  /** True if its options say on which interfaces or addresses it responds. */
  readonly isRestricted: boolean
}

/** Resolves with `null` also if the process cannot be seen from here. @throws FlanneletteError `host-command` */
export async function readWildcardListener(): Promise<DnsListener | null> {
  const found = wildcardListenerIn(await run(['ss', '-Hlntup', 'sport = :53']))
  if (found === null) return null
  const { program, pid } = found
  const listener = { program, pid, unit: await unitOf(pid) }
  if (program !== 'dnsmasq') return listener
  return { ...listener, dnsmasq: readDnsmasqConfig(pid, readProcessFile(pid, 'cmdline').split('\0')) }
}

export function wildcardListenerIn(listing: string): Pick<DnsListener, 'program' | 'pid'> | null {
  // ss prints `*` for a socket of both families. A socket that is bound to a device leaves the port free on the others.
  const lines = listing.split('\n').filter((line) => /^(\*|0\.0\.0\.0|\[::\]):53$/.test(line.split(/\s+/)[4] ?? ''))
  const users = [...lines.join().matchAll(/\("([^"]*)",pid=(\d+),/g)].map(([, program, pid]) => ({
    program: program!,
    pid: Number(pid),
  }))
  // A server shares its socket with its children, and with systemd if a socket unit has opened it.
  users.sort((first, second) => first.pid - second.pid)
  return users.find(({ pid }) => pid !== 1) ?? users[0] ?? null
}

const readProcessFile = (pid: number, name: string): string =>
  orNull(() => readFileSync(`/proc/${pid}/${name}`, 'utf8')) ?? ''

async function unitOf(pid: number): Promise<string | null> {
  const unit = /\/system\.slice\/(?:[^/\n]+\.slice\/)*([^/\n]+\.service)$/m.exec(readProcessFile(pid, 'cgroup'))?.[1]
  if (unit === undefined || !isInstalled('systemctl')) return null
  const { stdout } = await attempt(['systemctl', 'show', '--value', '--property=MainPID', '--', unit])
  return Number(stdout) === pid ? unit : null
}

export function readDnsmasqConfig(pid: number, commandLine: readonly string[]): DnsmasqConfig {
  const words = commandLine.join('\n')
  const root = `/proc/${pid}/root`
  const read = (file: string) => orNull(() => readRegularFile(root + file)) ?? ''
  const path = /^(?:-C\n?|--conf-file[=\n])(.*)/m.exec(words)?.[1] ?? '/etc/dnsmasq.conf'
  const main = `${words}\n${read(path)}`
  const directories = [...main.matchAll(/^(?:-7\n?|(?:--)?conf-dir[=\n])([^,\n]+)/gm)].map(([, each]) => each!)
  const included = directories.flatMap((directory) =>
    (orNull(() => readdirSync(root + directory)) ?? [])
      .filter((name) => !/^[.#]|~$|\.dpkg-/.test(name))
      .map((name) => read(`${directory}/${name}`)),
  )
  const ours = orNull(() => statSync(path))
  const theirs = orNull(() => statSync(root + path))
  return {
    file: ours?.isFile() && ours.dev === theirs?.dev && ours.ino === theirs.ino ? path : null,
    isRestricted: /^(-[ia]|[ \t]*(--)?(interface|listen-address)\s*(=|$))/m.test([main, ...included].join('\n')),
  }
}
