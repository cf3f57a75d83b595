// The network of a soak: five hosts and a store on one underlay, and the network configs that the soak writes.
import { Underlay } from '../etcd/etcd-network.ts'
import { NamespaceSocket } from '../host/namespace-socket.ts'
import { type BadConfig, HOST_COUNT, SUBNET_COUNT } from './plan.ts'
import { GATEWAY_OCTET, SoakHost } from './soak-host.ts'
import { SoakStore } from './soak-store.ts'

/** Another program has this UDP port on every host. */
const BUSY_PORT = 4789

/** `change` is a change of the backend that nodes may apply one by one. `hostFlags` makes the hosts differ. */
const BACKENDS = {
  vxlan: {
    device: 'flannel.1',
    portKey: 'Port',
    change: { DirectRouting: true },
    hostFlags: { 3: ['--dataplane', 'auto'], 4: ['--workers', '2', '--peer-keepalive', '10'] },
  },
  wireguard: {
    device: 'flannel-wg',
    portKey: 'ListenPort',
    change: { PersistentKeepaliveInterval: 25 },
    hostFlags: {},
  },
}

export type SoakBackend = keyof typeof BACKENDS

const RANGE = { Network: '10.77.0.0/21', SubnetLen: 24, SubnetMin: '10.77.1.0', SubnetMax: `10.77.${SUBNET_COUNT}.0` }
const DAEMON_FLAGS = ['--iface', 'eth0', '--ip-masq', '--subnet-lease-renew-margin', '1', '--log-format', 'text']

export class SoakNetwork {
  readonly store: SoakStore
  readonly hosts: readonly SoakHost[]
  readonly #backend: SoakBackend
  #hasChangedBackend = false
  #usesNftables = false

  private constructor(backend: SoakBackend, store: SoakStore, hosts: readonly SoakHost[]) {
    this.#backend = backend
    this.store = store
    this.hosts = hosts
  }

  /** Starts the store, but no daemon. Call inside a test. */
  static async build(backend: SoakBackend, directory: string): Promise<SoakNetwork> {
    const underlay = new Underlay()
    const store = await SoakStore.start(underlay.place(GATEWAY_OCTET))
    const hostFlags: Partial<Record<number, string[]>> = BACKENDS[backend].hostFlags
    const hosts: SoakHost[] = []
    for (let number = 1; number <= HOST_COUNT; number++) {
      const flags = ['--etcd-endpoints', store.endpoints, ...DAEMON_FLAGS, ...(hostFlags[number] ?? [])]
      const host = new SoakHost({ number, underlay, directory, flags })
      await host.setUp()
      NamespaceSocket.udp(host.namespace, { from: ['0.0.0.0', BUSY_PORT] })
      hosts.push(host)
    }
    const network = new SoakNetwork(backend, store, hosts)
    await network.writeGoodConfig()
    return network
  }

  get device(): string {
    return BACKENDS[this.#backend].device
  }

  host(number: number): SoakHost {
    return this.hosts[number - 1]!
  }

  /** Switches one setting of the config on or off. */
  changeConfig(setting: 'backend' | 'firewall'): Promise<void> {
    if (setting === 'backend') this.#hasChangedBackend = !this.#hasChangedBackend
    else this.#usesNftables = !this.#usesNftables
    return this.writeGoodConfig()
  }

  writeGoodConfig(): Promise<void> {
    return this.#writeConfig({})
  }

  writeBadConfig(kind: BadConfig['kind']): Promise<void> {
    const { portKey } = BACKENDS[this.#backend]
    return this.#writeConfig(kind === 'busy-port' ? { [portKey]: BUSY_PORT } : { Type: 'unknown' })
  }

  #writeConfig(fault: object): Promise<void> {
    const change = this.#hasChangedBackend ? BACKENDS[this.#backend].change : {}
    const Backend = { Type: this.#backend, ...change, ...fault }
    return this.store.writeConfig({ ...RANGE, EnableNFTables: this.#usesNftables, Backend })
  }
}
