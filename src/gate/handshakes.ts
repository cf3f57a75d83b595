// The connections that have not shown a certificate yet. The oldest makes room, so idle connections cannot keep a client out.
import type { Socket } from 'node:net'

export const MAX_HANDSHAKES = 4096
/** Many hosts may be behind one NAT. */
const MAX_HANDSHAKES_PER_ADDRESS = 256

export class Handshakes {
  /** By their two ends, because TLS wraps a socket in another object. The oldest comes first. */
  readonly #all = new Map<string, Socket>()
  readonly #ofAddress = new Map<string | undefined, Set<string>>()

  add(socket: Socket): void {
    const { remoteAddress } = socket
    const id = endsOf(socket)
    const ofAddress = this.#ofAddress.get(remoteAddress) ?? new Set()
    this.#ofAddress.set(remoteAddress, ofAddress.add(id))
    this.#all.set(id, socket)
    socket.once('close', () => this.#forget(id, remoteAddress))
    const isAddressFull = ofAddress.size > MAX_HANDSHAKES_PER_ADDRESS
    if (!isAddressFull && this.#all.size <= MAX_HANDSHAKES) return
    const [oldestId] = isAddressFull ? ofAddress : this.#all.keys()
    const oldest = this.#all.get(oldestId!)!
    this.#forget(oldestId!, oldest.remoteAddress)
    oldest.destroy()
  }

  remove(socket: Socket): void {
    this.#forget(endsOf(socket), socket.remoteAddress)
  }

  closeAll(): void {
    for (const socket of this.#all.values()) socket.destroy()
  }

  #forget(id: string, address: string | undefined): void {
    const ofAddress = this.#ofAddress.get(address)
    this.#all.delete(id)
    ofAddress?.delete(id)
    if (ofAddress?.size === 0) this.#ofAddress.delete(address)
  }
}

function endsOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`
}
