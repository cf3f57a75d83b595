// The device that has the address of the name server: the tunnel, or else loopback.
import { run } from '../host/command.ts'
import type { FirewallCommand } from '../host/firewall/rules.ts'
import { type LinkInfo, showJson } from '../host/ip.ts'

const onLoopback = (address: string): string[] => [`${address}/${address.includes(':') ? 128 : 32}`, 'dev', 'lo']

async function devicesWith(address: string): Promise<string[]> {
  // Some versions of ip print an empty object for each other device.
  const links = await showJson<Partial<LinkInfo>>('ip', ['address', 'show', 'to', address])
  return links.flatMap(({ ifname }) => ifname ?? [])
}

/**
 * Keeps the address on loopback while no other device has it: with a backend that has no tunnel, and while the daemon is stopped.
 * @throws FlanneletteError `host-command`
 */
export async function provideServerAddress(address: string): Promise<void> {
  const devices = await devicesWith(address)
  // With this scope, the kernel never chooses the address as the source for another program.
  if (devices.length === 0) await run(['ip', 'address', 'replace', ...onLoopback(address), 'scope', 'host'])
  else if (devices.length > 1 && devices.includes('lo')) await run(['ip', 'address', 'del', ...onLoopback(address)])
}

/** Leaves the address of a tunnel alone. */
export async function serverAddressRemovals(address: string): Promise<FirewallCommand[]> {
  return (await devicesWith(address)).includes('lo') ? [{ argv: ['ip', 'address', 'del', ...onLoopback(address)] }] : []
}
