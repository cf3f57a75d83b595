// Finds the programs of the host that listen on port 53.
import { readFileSync } from 'node:fs'
import { isIPv6 } from 'node:net'
import { parseIpAddress } from '../../dataplane/index.ts'
import { orNull } from '../base/or-null.ts'
import { attempt, isInstalled, run } from '../host/command.ts'
import { DNSMASQ_PID_FILE } from './name-files.ts'

export interface DnsListener {
  /** As `ss` prints it: `*` stands for all addresses of both families. */
  readonly address: string
  readonly program: string
  readonly pid: number
  readonly commandLine: readonly string[]
  /** The service whose main process it is. */
  readonly unit: string | null
}

/** Leaves out the sockets whose process cannot be seen from here. @throws FlanneletteError `host-command` */
export async function readDnsListeners(): Promise<DnsListener[]> {
  const sockets = parseListeners(await run(['ss', '-Hlntup', 'sport = :53']))
  const pids = [...new Set(sockets.map(({ pid }) => pid))]
  const units = await Promise.all(pids.map(unitOf))
  return sockets.map((socket) => ({
    ...socket,
    commandLine: readProcessFile(socket.pid, 'cmdline').split('\0'),
    unit: units[pids.indexOf(socket.pid)]!,
  }))
}

export function parseListeners(listing: string): Pick<DnsListener, 'address' | 'program' | 'pid'>[] {
  return listing.split('\n').flatMap((line) => {
    const address = line.split(/\s+/)[4]?.replace(/(%.*)?:53$|[[\]]/g, '')
    const users = [...line.matchAll(/\("([^"]*)",pid=(\d+),/g)].map(([, program, pid]) => ({
      program: program!,
      pid: Number(pid),
    }))
    // A server shares its socket with its children, and with systemd if a socket unit has opened it.
    users.sort((first, second) => first.pid - second.pid)
    const user = users.find(({ pid }) => pid !== 1) ?? users[0]
    return address === undefined || user === undefined ? [] : [{ address, ...user }]
  })
}

const readProcessFile = (pid: number, name: string): string =>
  orNull(() => readFileSync(`/proc/${pid}/${name}`, 'utf8')) ?? ''

async function unitOf(pid: number): Promise<string | null> {
  const unit = /\/system\.slice\/(?:[^/\n]+\.slice\/)*([^/\n]+\.service)$/m.exec(readProcessFile(pid, 'cgroup'))?.[1]
  if (unit === undefined || !isInstalled('systemctl')) return null
  const { stdout } = await attempt(['systemctl', 'show', '--value', '--property=MainPID', '--', unit])
  return Number(stdout) === pid ? unit : null
}

export function isOwnDnsmasq({ commandLine }: Pick<DnsListener, 'commandLine'>): boolean {
  return commandLine.includes(`--pid-file=${DNSMASQ_PID_FILE}`)
}

export function isOnAllAddresses({ address }: Pick<DnsListener, 'address'>): boolean {
  return ['*', '0.0.0.0', '::'].includes(address)
}

/** Returns another program that has port 53 of the address. */
export function portHolderOf(listeners: readonly DnsListener[], address: string): DnsListener | null {
  const covers = (listener: DnsListener) =>
    ['*', isIPv6(address) ? '::' : '0.0.0.0'].includes(listener.address) ||
    parseIpAddress(listener.address) === parseIpAddress(address)
  return listeners.find((listener) => covers(listener) && !isOwnDnsmasq(listener)) ?? null
}
