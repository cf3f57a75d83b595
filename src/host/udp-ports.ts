// Who has a UDP port of this host, and which port is free in its place.
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import type { IpFamily } from '../base/ip-family.ts'
import { sanitize } from '../base/text.ts'
import { attempt, run } from './command.ts'

/** A UDP socket and the processes that hold it, including programs that inherited it and have not closed it yet. */
export interface PortSocket {
  readonly port: number
  /** Empty for a socket of the kernel, or when this process may not read the other processes. */
  readonly holders: readonly { readonly pid: number; readonly program: string }[]
  /** The WireGuard device that listens on the port, if `wg` shows one. */
  readonly device?: string
}

/** Time limit of a program, milliseconds. */
const PROGRAM_MS = 5000
const MAX_PORT = 65_535
const CANDIDATES = 50

/** @throws FlanneletteError if `ss` cannot run */
export async function readUdpSockets(): Promise<PortSocket[]> {
  const [sockets, devices] = await Promise.all([
    run(['ss', '-Hulnp'], { timeoutMs: PROGRAM_MS }),
    // `wg` is optional, and needs root.
    attempt(['wg', 'show', 'all', 'listen-port'], { timeoutMs: PROGRAM_MS }).catch(() => null),
  ])
  return parsePorts(sockets, devices?.stdout)
}

/**
 * @param sockets `ss -Hulnp`: one line per socket, with `users:(("node",pid=123,fd=20))` if this process may read it
 * @param devices `wg show all listen-port`: a device and its port on each line
 */
export function parsePorts(sockets: string, devices = ''): PortSocket[] {
  const deviceByPort = new Map([...devices.matchAll(/^(\S+)\t(\d+)$/gm)].map(([, device, port]) => [port, device]))
  return sockets.split('\n').flatMap((line) => {
    const [, port] = /^\S+\s+\d+\s+\d+\s+\S+:(\d+)\s/.exec(line) ?? []
    if (port === undefined) return []
    const users = line.matchAll(/\("([^"]*)",pid=(\d+),/g)
    const byPid = new Map([...users].map(([, program = '', pid]) => [Number(pid), program]))
    const holders = [...byPid].map(([pid, program]) => ({ pid, program }))
    const device = deviceByPort.get(port)
    return [{ port: Number(port), holders, ...(device !== undefined && { device }) }]
  })
}

/** Returns `null` if neither a process nor a device is known. */
export function holderOfSocket({ holders, device }: PortSocket): string | null {
  const programs = holders.map(({ program, pid }) => `${program} (pid ${pid})`).join(', ')
  if (device === undefined) return sanitize(programs, 200) || null
  return sanitize(`the WireGuard device ${device}${programs && ` of ${programs}`}`, 200)
}

/** A WireGuard device listens in both families, so the port must be free in both. */
export async function isUdpPortFree(port: number): Promise<boolean> {
  return !(await isUdpPortInUse(port, 'ipv4')) && !(await isUdpPortInUse(port, 'ipv6'))
}

export async function isUdpPortInUse(port: number, family: IpFamily): Promise<boolean> {
  const socket = family === 'ipv6' ? createSocket({ type: 'udp6', ipv6Only: true }) : createSocket('udp4')
  try {
    await once(socket.bind({ port, exclusive: true }), 'listening')
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EADDRINUSE'
  } finally {
    socket.close()
  }
}

/** Returns the candidates for a port's replacement. They are two apart, so that the two WireGuard devices get different ones. */
export function portsAfter(port: number): number[] {
  const distance = port > MAX_PORT - 2 * CANDIDATES ? -2 : 2
  return Array.from({ length: CANDIDATES }, (_, index) => port + distance * (index + 1))
}

/** Resolves with the last candidate if all are in use. */
export async function findFreePortAfter(port: number): Promise<number> {
  const candidates = portsAfter(port)
  for (const candidate of candidates) if (await isUdpPortFree(candidate)) return candidate
  return candidates.at(-1)!
}
