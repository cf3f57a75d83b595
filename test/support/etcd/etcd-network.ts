// Hosts and etcd members on one underlay: a switch in a namespace, to which each is connected by its `eth0`. Daemons with etcd
// as their store, and a kernel VTEP whose lease the test writes.

import { expect, onTestFinished } from 'vitest'
import { silentLog } from '../../../src/base/log.ts'
import { EtcdConnection } from '../../../src/daemon/store/etcd/connection.ts'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import { execIn, ip, ownNamespace } from '../host/own-namespace.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { daemonArguments, type Host, RunningDaemon } from '../lab/daemon-under-test.ts'
import { makePlainVtep, type PlainPeer, setPlainPeer } from '../lab/plain-vtep.ts'
import { WAIT_LIMIT_MS } from '../until.ts'
import { etcdOptionsFor } from './etcd-harness.ts'
import { CLIENT_PORT, EtcdServer, startCluster } from './etcd-server.ts'

export const PREFIX = '/coreos.com/network'
export const CONFIG = '{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan"}}'

export interface Place {
  readonly namespace: string
  readonly address: string
}

/** A switch that connects namespaces. Call inside a test. */
export class Underlay {
  readonly #switch = ownNamespace()
  readonly #directory = temporaryDirectory()
  #ports = 0

  constructor() {
    ip('-n', this.#switch, 'link', 'add', 'br0', 'type', 'bridge')
    ip('-n', this.#switch, 'link', 'set', 'br0', 'up')
  }

  /** A namespace at `192.0.2.<last>`. */
  place(last: number): Place {
    const namespace = ownNamespace()
    const port = `port${this.#ports++}`
    ip('-n', this.#switch, 'link', 'add', port, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace)
    ip('-n', this.#switch, 'link', 'set', port, 'master', 'br0', 'up')
    ip('-n', namespace, 'address', 'add', `192.0.2.${last}/24`, 'dev', 'eth0')
    ip('-n', namespace, 'link', 'set', 'eth0', 'up')
    return { namespace, address: `192.0.2.${last}` }
  }

  /** The namespace of the switch, whose bridge is `br0`. */
  get namespace(): string {
    return this.#switch
  }

  host(last: number): Host {
    const path = (name: string) => `${this.#directory}/${name}${last}`
    return { ...this.place(last), store: 'etcd', stateDirectory: path('state'), subnetFile: path('subnet.env') }
  }

  /** One member at 192.0.2.101, with the network config. */
  async etcd(clientPort = CLIENT_PORT): Promise<EtcdServer> {
    const server = await EtcdServer.launch({ ...this.place(101), clientPort, peerPort: 2380 })
    onTestFinished(() => server.stop())
    await server.ready()
    server.ctl('put', `${PREFIX}/config`, CONFIG)
    return server
  }

  /** A client in the test process, connected to the switch as 192.0.2.254. */
  connect(server: EtcdServer): EtcdConnection {
    const device = `flx${process.pid}`
    ip('link', 'add', device, 'type', 'veth', 'peer', 'name', 'test', 'netns', this.#switch)
    onTestFinished(() => void ip('link', 'delete', device))
    ip('-n', this.#switch, 'link', 'set', 'test', 'master', 'br0', 'up')
    ip('address', 'add', '192.0.2.254/24', 'dev', device)
    ip('link', 'set', device, 'up')
    const calls = new EtcdConnection(etcdOptionsFor([server.url], PREFIX), silentLog)
    onTestFinished(() => calls.close())
    return calls
  }

  /** Three members at 192.0.2.101 to 103, with the network config. */
  async cluster(): Promise<{ servers: EtcdServer[]; places: Place[] }> {
    const places = [101, 102, 103].map((last) => this.place(last))
    const servers = await startCluster(places)
    onTestFinished(async () => {
      for (const server of servers) await server.stop()
    })
    servers[0]!.ctl('put', `${PREFIX}/config`, CONFIG)
    return { servers, places }
  }
}

export function startOnEtcd(
  host: Host,
  servers: readonly Pick<EtcdServer, 'url'>[],
  more: readonly string[] = [],
): RunningDaemon {
  const endpoints = ['--etcd-endpoints', servers.map(({ url }) => url).join(',')]
  return new RunningDaemon(host, daemonArguments(host, [...endpoints, ...more]))
}

export const KERNEL_OVERLAY = '10.244.77.0'

/** Two daemons and a kernel VTEP that know each other, and their etcd. */
export async function networkOnEtcd(underlay: Underlay) {
  const first = underlay.host(1)
  const second = underlay.host(2)
  const third = underlay.place(3)
  const etcd = await underlay.etcd()
  const vtep = kernelVtepOn(third)
  etcd.ctl('put', ...vtep.lease)
  const one = startOnEtcd(first, [etcd])
  const two = startOnEtcd(second, [etcd])
  await Promise.all([one.ready(2), two.ready(2)])
  for (const daemon of [one, two]) vtep.addPeer(daemon)
  return { first, second, third, etcd, one, two }
}

/** Waits for a daemon's state, once it has a status. If the state is due within `dueMs`, the limit is three times that. */
export async function stateOf(daemon: RunningDaemon, state: string, dueMs?: number): Promise<void> {
  await daemon.started()
  const timeout = dueMs === undefined ? WAIT_LIMIT_MS : 3 * dueMs
  await expect.poll(() => daemon.status?.state, { timeout, interval: 20 }).toBe(state)
}

/** What a daemon's lease looks like in etcd: key without the prefix, and value. */
export function leaseOf(daemon: RunningDaemon): { key: string; value: string } {
  const { subnet, publicIp, vtepMac } = daemon.status!.lease!
  return { key: subnet.replace('/', '-'), value: flannelValue(publicIp, vtepMac!) }
}

/** The value of a vxlan lease as flannel writes it. */
export function flannelValue(publicIp: string, mac: string): string {
  return `{"PublicIP":"${publicIp}","PublicIPv6":null,"BackendType":"vxlan","BackendData":{"VNI":1,"VtepMAC":"${mac}"}}`
}

/** A VTEP in the kernel of a place, its lease as key and value, and the entries that flanneld would add for a daemon's node. */
export function kernelVtepOn({ namespace, address }: Place) {
  const mac = '02:00:00:00:00:4d'
  const vtep = { namespace, underlayAddress: address, overlayAddress: KERNEL_OVERLAY, mac }
  makePlainVtep(vtep)
  const lease: [key: string, value: string] = [`${PREFIX}/subnets/10.244.77.0-24`, flannelValue(address, mac)]
  return { lease, addPeer: (daemon: RunningDaemon) => setPlainPeer(vtep, plainPeerOf(daemon.status!)) }
}

/** The node of a daemon as a peer of a kernel VTEP. */
export function plainPeerOf({ node, lease }: DaemonStatus): PlainPeer {
  const { overlayAddress, mac } = node!
  return { subnet: lease!.subnet, overlayAddress, mac, underlayAddress: lease!.publicIp }
}

/** Resets a place's connections to etcd until the returned function is called. */
export function rejectEtcd(place: Place): () => void {
  return filter(place, ['output'], `tcp dport ${CLIENT_PORT} reject with tcp reset`)
}

/** Cuts an etcd member off from the other members, while clients reach it. */
export function cutPeers(place: Place): () => void {
  return filter(place, BOTH_DIRECTIONS, 'tcp dport 2380 drop; tcp sport 2380 drop')
}

/** Drops all packets of etcd to and from a place. */
export function dropEtcd(place: Place): () => void {
  return filter(
    place,
    BOTH_DIRECTIONS,
    `tcp dport { ${CLIENT_PORT}, 2380 } drop; tcp sport { ${CLIENT_PORT}, 2380 } drop`,
  )
}

/** Drops all packets of a place's present connections to etcd, as a firewall does that has lost its state. */
export function forgetConnections(place: Place): void {
  const lines = execIn(place.namespace, ...`ss -Htn state established dport = :${CLIENT_PORT}`.split(' '))
  const ports = [...lines.matchAll(new RegExp(`${place.address}:(\\d+)\\s`, 'g'))].map(([, port]) => port).join(', ')
  filter(place, BOTH_DIRECTIONS, `tcp dport { ${ports} } drop; tcp sport { ${ports} } drop`)
}

/** Both: a filter of answers alone would let the requests pass. */
const BOTH_DIRECTIONS = ['input', 'output'] as const

function filter(place: Place, hooks: readonly ('input' | 'output')[], rules: string): () => void {
  const nft = (commands: string) => execIn(place.namespace, 'nft', commands)
  const chains = hooks.flatMap((hook) => [
    `add chain inet cut ${hook} { type filter hook ${hook} priority 0 ; }`,
    ...rules.split('; ').map((rule) => `add rule inet cut ${hook} ${rule}`),
  ])
  nft(['add table inet cut', ...chains].join('; '))
  return () => void nft('delete table inet cut')
}

/** Addresses of the etcd members that a place has connections to. */
export function etcdPeersOf(place: Place): string[] {
  const lines = execIn(place.namespace, ...`ss -Htn state established dport = :${CLIENT_PORT}`.split(' '))
  return [...lines.matchAll(new RegExp(`(\\S+):${CLIENT_PORT}\\s`, 'g'))].map(([, address]) => address!)
}
