// The UDP ports that sending sockets bind. Unlike the kernel's VTEP, a socket keeps every other program from using its port. So
// the ports are adjacent, and lie above the kernel's default local range, in which media servers and VPNs have theirs.
import { readFileSync } from 'node:fs'
import { SENDER_PORTS } from '../../settings.ts'

/** The largest pool, see OperatorSettings.sourcePorts. */
const MAX_SENDERS = 256
/** Each process begins at another port, so that a restart escapes from a NAT or a provider that blocks the used ones. */
const startShare = Math.random()

/**
 * Returns the ports that senders may bind in this thread's network namespace, the best first. Where the operator has reserved
 * most of {@link SENDER_PORTS}, the local range follows, from its end downwards.
 */
export function senderPorts(): number[] {
  const reserved = readSysctl('ip_local_reserved_ports')
    .split(',')
    .map((range) => range.split('-').map(Number))
  const isAllowed = (port: number): boolean =>
    !reserved.some(([first = 0, last = first]) => port >= first && port <= last)
  const usual = portsBetween(SENDER_PORTS.first, SENDER_PORTS.last).filter(isAllowed)
  if (usual.length >= MAX_SENDERS) {
    const start = Math.floor(startShare * (usual.length - MAX_SENDERS))
    return [...usual.slice(start), ...usual.slice(0, start)]
  }
  const [first = 0, last = 0] = readSysctl('ip_local_port_range').split(/\s+/).map(Number)
  return [...usual, ...portsBetween(first, last).filter(isAllowed).reverse()]
}

function portsBetween(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, index) => first + index)
}

/** These settings of IPv4 hold for IPv6 too (ip-sysctl.rst). */
function readSysctl(name: string): string {
  try {
    return readFileSync(`/proc/sys/net/ipv4/${name}`, 'latin1').trim()
  } catch {
    // A sandbox may hide /proc/sys. No port counts as reserved then.
    return ''
  }
}
