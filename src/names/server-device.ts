// The device that has the address of the name server: the tunnel, or else loopback.
import { attempt, run } from '../host/command.ts'
import { type LinkInfo, showJson } from '../host/ip.ts'

/** Resolves with `null` if no device has the address. @throws FlanneletteError `host-command` */
export async function findServerDevice(address: string): Promise<string | null> {
  // Some versions of ip print an empty object for each other device.
  const links = await showJson<Partial<LinkInfo>>('ip', ['address', 'show', 'to', address])
  return links.find(({ ifname }) => ifname !== undefined)?.ifname ?? null
}

const hostPrefix = (address: string): string => `${address}/${address.includes(':') ? 128 : 32}`

/** The name of the backend does not tell whether a device has the address: `extension` may make a tunnel. @throws FlanneletteError */
export async function provideServerAddress(address: string): Promise<void> {
  if ((await findServerDevice(address)) !== null) return
  // With this scope, the kernel never chooses the address as the source for another program.
  await run(['ip', 'address', 'replace', hostPrefix(address), 'dev', 'lo', 'scope', 'host'])
}

/** Leaves the address of a tunnel alone. */
export async function removeServerAddress(address: string): Promise<void> {
  await attempt(['ip', 'address', 'del', hostPrefix(address), 'dev', 'lo'])
}
