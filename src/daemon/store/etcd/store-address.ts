// How the nodes find a first host that has a new address. It sends a marked ICMP echo request to each peer, which works with
// every backend and needs no open port. A node that has lost its store tries the sender, and believes it only if a member with a
// certificate of the network's CA responds there.
import { formatAddress } from '../../../../dataplane/index.ts'
import { inOneLine } from '../../../base/errors.ts'
import { silentLog } from '../../../base/log.ts'
import { type CheckResult, Reconciler } from '../../../base/reconciler.ts'
import { withPort } from '../../../base/text.ts'
import type { EtcdOptions } from '../../../config/etcd-options.ts'
import type { EchoSocket } from '../../../host/echo-socket.native.ts'
import { interfaceWith } from '../../../host/underlay/own-address.ts'
import { identityInWords, type Lease, sameSubnet } from '../../../model/lease/lease.ts'
import type { LeaseNews, StoreOptions } from '../../../model/lease/lease-store.ts'
import { isVacant } from '../../../model/lease/vacant-lease.ts'
import { hasFirstHostMoved } from '../../../model/state/moved-first-host.ts'
import { StateDirectory } from '../../../model/state/state-directory.ts'
import { KnownMembers } from '../../../model/state/store-members.ts'
import { readTlsMaterial } from './credentials.ts'

const ROUND_MS = 5000
/** While the store is away. */
const LISTEN_MS = 2000
/** A node notices the loss of its store within 10 s. One that was off hears a later announcement. */
const EARLY_ROUNDS = 12
const ROUNDS_BETWEEN_LATE = 6
/** Senders that are tried in one round. Anyone can send the mark. */
const MAX_SENDERS = 4

interface Tools extends Pick<StoreOptions, 'clock' | 'log'> {
  readonly etcd: EtcdOptions
  readonly stateDirectory: string
}

/** Passes the news of a node's watch on. Meanwhile the first host announces its address, and any other node listens for it. */
export async function* sharingStoreAddress(news: AsyncIterable<LeaseNews>, tools: Tools): AsyncGenerator<LeaseNews> {
  let isConnected = true
  const isFirst = tools.etcd.setupRole === 'first'
  const part = isFirst ? new Announcer(tools) : new Listener(tools)
  const check = async (): Promise<CheckResult> => {
    await part.check(isConnected).catch((error: unknown) => {
      tools.log.debug('store-address-unshared', `cannot follow the address of the store: ${inOneLine(error)}`)
    })
    return isFirst || isConnected ? 'in-sync' : { retryInMs: LISTEN_MS }
  }
  const rounds = isFirst ? { intervalMs: ROUND_MS, isAligned: true as const } : { intervalMs: Number.POSITIVE_INFINITY }
  const loop = new Reconciler({ ...rounds, clock: tools.clock, check })
  if (isFirst) loop.kick()
  try {
    for await (const item of news) {
      isConnected = item.type === 'snapshot'
      if (!isFirst && !isConnected) loop.kick()
      yield item
    }
  } finally {
    await loop.stop()
    part.close()
  }
}

async function openSocket(): Promise<EchoSocket> {
  const { openAnnouncements } = await import('../../../host/echo-socket.native.ts')
  const socket = openAnnouncements()
  if (typeof socket === 'number') throw new Error(`no raw socket (errno ${socket})`)
  return socket
}

class Announcer {
  readonly #state: StateDirectory
  /** The address in the lease; `null` while the host has lost the address with which it wrote the lease. */
  #address: string | null = null
  /** Since the address has changed. */
  #rounds = 0

  constructor({ stateDirectory }: Tools) {
    this.#state = new StateDirectory(stateDirectory, silentLog)
  }

  async check(): Promise<void> {
    const { lease: own, underlayAddress } = this.#state.readLease() ?? {}
    if (own === undefined) return
    // The lease cannot follow without a quorum, and the quorum may need a member whose firewall awaits this announcement.
    const isMoving = underlayAddress !== undefined && interfaceWith(formatAddress(underlayAddress)) === undefined
    const address = isMoving ? null : identityInWords(own.attributes)
    this.#rounds = address === this.#address ? this.#rounds + 1 : 0
    this.#address = address
    const isDue = this.#rounds < EARLY_ROUNDS || this.#rounds % ROUNDS_BETWEEN_LATE === 0
    if (!isDue || !(isMoving || hasFirstHostMoved(this.#state.path))) return
    const isPeer = (lease: Lease): boolean => !isVacant(lease) && !sameSubnet(lease, own)
    for (const { attributes } of this.#state.readLeases().filter(isPeer)) {
      // Requests that wait for ARP would fill the buffer of a single socket.
      const socket = await openSocket()
      socket.send(attributes.publicIp)
      socket.close()
    }
  }

  close(): void {}
}

class Listener {
  readonly #tools: Tools
  /** Open while the store is away. */
  #socket: EchoSocket | null = null

  constructor(tools: Tools) {
    this.#tools = tools
  }

  async check(isConnected: boolean): Promise<void> {
    if (isConnected) return this.close()
    this.#socket ??= await openSocket()
    const senders = [...new Set(this.#socket.replies())].slice(0, MAX_SENDERS)
    await Promise.all(senders.map((sender) => this.#follow(formatAddress(sender))))
  }

  close(): void {
    this.#socket?.close()
    this.#socket = null
  }

  async #follow(address: string): Promise<void> {
    const { etcd, stateDirectory, log } = this.#tools
    const known = new KnownMembers(stateDirectory)
    const url = `https://${withPort(address, new URL(etcd.endpoints[0]!).port)}`
    // Also a configured endpoint is recorded, because the firewall of a member admits only the listed members.
    if (known.read().members.includes(url)) return
    const { shakeHands } = await import('./handshake.ts')
    if ((await shakeHands(url, readTlsMaterial(etcd))) === null) return
    known.write({ members: [url, ...known.read().members] })
    log.info('store-moved', `the first host has announced its new address ${address}`)
  }
}
