// The store of a soak: three real etcd members on loopback, which hosts reach through a proxy on their underlay.
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { type Place, PREFIX } from '../etcd/etcd-network.ts'
import { type EtcdServer, startCluster } from '../etcd/etcd-server.ts'
import { inNetwork } from '../host/namespace-socket.ts'
import { until } from '../until.ts'
import { MEMBER_COUNT } from './plan.ts'

/** A daemon renews a minute before the expiry at the latest, so this lifetime means a renewal every 10 s. */
const LEASE_SECONDS = 70
/** Field 1 of a LeaseGrantRequest as protobuf: 86400 s, and LEASE_SECONDS as a varint of the same length. */
const GRANT_OF_A_DAY = Buffer.from([0x08, 0x80, 0xa3, 0x05])
const SHORT_GRANT = Buffer.from([0x08, 0x80 | LEASE_SECONDS, 0x80, 0x00])
const FIRST_PORT = 2379
/** With etcd's defaults a busy machine causes elections. */
const ETCD_FLAGS = ['--heartbeat-interval=400', '--election-timeout=4000']
const CALL_LIMIT_MS = 5000
const QUORUM_LIMIT_MS = 180_000
const SUBNETS = `${PREFIX}/subnets`

/** A filter in front of the proxy. It drops TCP alone, so that pods can still ping this address. */
const PARTITION_TABLE = `table ip soak {
  set cut { type ipv4_addr; flags interval; }
  chain in { type filter hook input priority 0; ip saddr @cut meta l4proto tcp drop; }
  chain out { type filter hook output priority 0; ip daddr @cut meta l4proto tcp drop; }
}`

interface RangeResponse {
  readonly kvs?: readonly { readonly key: string; readonly value: string }[]
}

export class SoakStore {
  readonly members: readonly EtcdServer[]
  readonly #place: Place

  private constructor(members: readonly EtcdServer[], place: Place) {
    this.members = members
    this.#place = place
  }

  /** Call inside a test. */
  static async start(place: Place): Promise<SoakStore> {
    const member = { address: '127.0.0.1', more: ETCD_FLAGS }
    const members = await startCluster(Array.from({ length: MEMBER_COUNT }, () => member))
    onTestFinished(async () => {
      for (const server of members) await server.stop()
    })
    for (const [index, { url }] of members.entries()) await openProxy(place, FIRST_PORT + index, new URL(url))
    await run(['nft', PARTITION_TABLE], place)
    return new SoakStore(members, place)
  }

  /** The value of `--etcd-endpoints`. */
  get endpoints(): string {
    return this.members.map((_, index) => `http://${this.#place.address}:${FIRST_PORT + index}`).join(',')
  }

  /** Drops all packets between the store and a range of addresses, or ends that. */
  async setPartition(range: string, isCutOff: boolean): Promise<void> {
    await run(['nft', `${isCutOff ? 'add' : 'delete'} element ip soak cut { ${range} }`], this.#place)
  }

  async writeConfig(config: object): Promise<void> {
    await this.#call('put', { key: btoa(`${PREFIX}/config`), value: btoa(JSON.stringify(config)) })
  }

  async deleteLease(subnet: string): Promise<void> {
    await this.#call('deleterange', { key: btoa(`${SUBNETS}/${subnet.replace('/', '-')}`) })
  }

  /** The public address in each lease, by its subnet. */
  async leases(): Promise<Map<string, string>> {
    const { kvs = [] } = await this.#call('range', { key: btoa(`${SUBNETS}/`), range_end: btoa(`${SUBNETS}0`) })
    const subnetOf = (key: string) => atob(key).replace(`${SUBNETS}/`, '').replace('-', '/')
    return new Map(kvs.map(({ key, value }) => [subnetOf(key), JSON.parse(atob(value)).PublicIP]))
  }

  /** Calls etcd's JSON gateway, which needs no process as etcdctl does. Tries the members in turn until one has a quorum. */
  #call(verb: string, request: object): Promise<RangeResponse> {
    let attempts = 0
    const askNextMember = async (): Promise<RangeResponse> => {
      const { url } = this.members[attempts++ % MEMBER_COUNT]!
      const options = { method: 'POST', body: JSON.stringify(request), signal: AbortSignal.timeout(CALL_LIMIT_MS) }
      const response = await fetch(`${url}/v3/kv/${verb}`, options)
      const text = await response.text()
      if (!response.ok) throw new Error(text)
      return JSON.parse(text)
    }
    return until(askNextMember, { what: `etcd's answer to ${verb}`, limitMs: QUORUM_LIMIT_MS, intervalMs: 500 })
  }
}

/** Passes connections on to a member, and shortens each lease that a daemon asks for: the product has no flag for that. */
async function openProxy({ namespace }: Place, port: number, member: URL): Promise<void> {
  const sockets = new Set<Socket>()
  const pass = (from: Socket, to: Socket, edit: (bytes: Buffer) => void) => {
    sockets.add(from.setNoDelay(true))
    from.on('data', (bytes) => {
      edit(bytes)
      to.write(bytes)
    })
    from.on('error', () => {}) // the event `close` follows
    from.on('close', () => {
      sockets.delete(from)
      to.destroy()
    })
  }
  const server = createServer((daemon) => {
    const etcd = connect(Number(member.port), member.hostname)
    pass(daemon, etcd, shortenGrants)
    pass(etcd, daemon, () => {})
  })
  // Without a host name `listen` makes its socket before it returns.
  inNetwork(namespace, () => server.listen(port))
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  await once(server, 'listening')
}

function shortenGrants(bytes: Buffer): void {
  for (let at = bytes.indexOf(GRANT_OF_A_DAY); at >= 0; at = bytes.indexOf(GRANT_OF_A_DAY, at + 1)) {
    SHORT_GRANT.copy(bytes, at)
  }
}
