// Kernel settings below /proc/sys. Paths have slashes: interface names may contain dots.

import { existsSync, readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import type { IpFamily } from '../base/ip-family.ts'
import { orNull } from '../base/or-null.ts'
import { type InNamespace, run } from './command.ts'
import type { PortRange } from './packet.ts'

/** Writes a setting. @throws FlanneletteError `host-command`, or the file system's error without a namespace */
export async function writeSetting(path: string, value: string | number, where: InNamespace = {}): Promise<void> {
  if (where.namespace === undefined) await writeFile(`/proc/sys/${path}`, `${value}\n`)
  else await run(['tee', `/proc/sys/${path}`], { ...where, input: `${value}\n` })
}

/** Returns `net.ipv4.conf.flannel/1.rp_filter`: sysctl(8) takes a slash for a dot inside the name of a device. */
export function deviceSysctl(family: IpFamily, device: string, setting: string): string {
  return `net.${family}.conf.${device.replaceAll('.', '/')}.${setting}`
}

/** Returns false for a kernel built without IPv6, started with `ipv6.disable=1`, or without the module. */
export function kernelHasIpv6(): boolean {
  return existsSync('/proc/sys/net/ipv6')
}

/** The kernel's default of net.ipv4.ip_local_port_range, from which its VTEPs and the clients in pods take their ports. */
export const DEFAULT_LOCAL_PORTS: PortRange = { first: 32768, last: 60999 }

/**
 * Ports that the kernel assigns to sockets without a chosen port, in this thread's network namespace:
 * net.ipv4.ip_local_port_range (ip-sysctl.rst).
 */
export function localPortRange(): PortRange {
  // A sandbox may hide /proc/sys.
  return parsePortRange(orNull(() => readFileSync('/proc/sys/net/ipv4/ip_local_port_range', 'latin1')) ?? '')
}

/** Parses first and last port, as the kernel prints them; returns the default range for an unexpected text. */
export function parsePortRange(text: string): PortRange {
  const [first = 0, last = 0] = text.trim().split(/\s+/).map(Number)
  return first >= 1 && last >= first && last <= 65535 ? { first, last } : DEFAULT_LOCAL_PORTS
}
