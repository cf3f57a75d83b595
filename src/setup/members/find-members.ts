// Finds members of a store among its nodes, where no list of the members can be trusted.
import { once } from 'node:events'
import { createServer, isIPv4 } from 'node:net'
import { type Clock, delay } from '../../base/clock.ts'
import type { TlsMaterial } from '../etcd/client.ts'
import { httpsUrl } from '../etcd/layout.ts'
import { readVersions } from '../etcd/member-http.ts'

/** All are asked at once. */
export const MAX_ASKED_NODES = 512
export const RESPONSE_MS = 3000
/** A member dials a missing peer ten times a second. */
const LISTEN_MS = 2000

/** Resolves with the URLs at which an etcd with a certificate of the network's CA responds. No password is sent. */
export async function findMembers(addresses: readonly string[], port: number, tls: TlsMaterial): Promise<string[]> {
  const urls = [...new Set(addresses)].slice(0, MAX_ASKED_NODES).map((address) => httpsUrl(address, port))
  const versions = await Promise.all(urls.map((url) => readVersions(url, tls, RESPONSE_MS)))
  return urls.filter((_, index) => versions[index] !== null)
}

/** Resolves with the hosts that connect to this port. At the address of a lost member, the surviving members do. */
export async function listenForMembers(peerPort: number, clock: Clock): Promise<string[]> {
  const callers = new Set<string>()
  const server = createServer((socket) => {
    const address = socket.remoteAddress?.replace(/^::ffff:/, '')
    // A URL cannot have the zone of a link-local address.
    if (address !== undefined && !address.includes('%') && callers.size < MAX_ASKED_NODES) callers.add(address)
    socket.destroy()
  })
  try {
    await once(server.listen(peerPort), 'listening')
  } catch {
    // The start of the store reports a port that is in use.
    return []
  }
  await delay(clock, LISTEN_MS)
  await once(server.close(), 'close')
  return [...callers]
}

const PUBLIC_ADDRESS = /"PublicIP":"([\d.]{7,15})"/g
const LONGEST_MATCH = '"PublicIP":"255.255.255.255"'.length

/** Collects the addresses of nodes from the chunks of a snapshot. etcd stores values as they are, so this needs no etcd. */
export class NodeAddressScanner {
  readonly addresses = new Set<string>()
  /** A value may span two chunks. */
  #tail = ''

  scan(chunk: Buffer): void {
    const text = this.#tail + chunk.toString('latin1')
    this.#tail = text.slice(-LONGEST_MATCH)
    for (const [, address = ''] of text.matchAll(PUBLIC_ADDRESS)) {
      if (this.addresses.size < MAX_ASKED_NODES && isIPv4(address) && address !== '0.0.0.0') this.addresses.add(address)
    }
  }
}
