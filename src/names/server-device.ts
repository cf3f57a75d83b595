// Finds the device that has the address of the name server. The name of the backend does not tell: `extension` may make a tunnel.
import { type LinkInfo, showJson } from '../host/ip.ts'

/** Resolves with `null` if no device has the address. @throws FlanneletteError `host-command` */
export async function findServerDevice(address: string): Promise<string | null> {
  // Some versions of ip print an empty object for each other device.
  const links = await showJson<Partial<LinkInfo>>('ip', ['address', 'show', 'to', address])
  return links.find(({ ifname }) => ifname !== undefined)?.ifname ?? null
}
