// Our end of a tunnel to one peer: the TUN, the sockets and the worker of a daemon with its defaults, in this process. Tunnel GSO
// is left out, because it needs a device on the host.
import { type Ipv4Prefix, parseIpAddress, parsePrefix } from '../../../dataplane/index.ts'
import { systemClock } from '../../base/clock.ts'
import { silentLog } from '../../base/log.ts'
import { FlagValues } from '../../config/flag-values.ts'
import { runOptions } from '../../config/options.ts'
import type { LocalVtep } from '../../daemon/backend/node.ts'
import { closeQueues, type DeviceQueues, queuePacketsOf } from '../../daemon/backend/userspace/device-queues.ts'
import { fittedToHost } from '../../daemon/backend/userspace/host-settings.ts'
import { openDevice } from '../../daemon/backend/userspace/overlay-device.ts'
import { closeSockets, openSockets, type UnderlaySockets } from '../../daemon/backend/userspace/underlay-sockets.ts'
import { WorkerPool } from '../../daemon/backend/userspace/worker-pool.ts'
import { batch } from '../../host/ip.ts'

interface TunnelEnd {
  /** Inside the tunnel. */
  readonly address: string
  readonly mac: number
  readonly underlay: string
}

export interface TunnelSetup extends Pick<LocalVtep, 'deviceName' | 'vni' | 'port' | 'mtuBytes'> {
  readonly namespace: string
  readonly own: TunnelEnd
  readonly other: TunnelEnd
}

export class TunnelEngine {
  readonly #settings = fittedToHost(runOptions(new FlagValues(new Map(), {})).userspace, 1)
  readonly #workers = new WorkerPool({
    settings: this.#settings,
    clock: systemClock(),
    log: silentLog,
    onDeviceFailed() {},
    onChange() {},
    onActive() {},
    onStall: async () => true,
  })
  #sockets: UnderlaySockets | null = null
  #device: DeviceQueues | null = null

  /** Leaves the device in the namespace, down. Call `stop` also after a failure. @throws FlanneletteError */
  async start(setup: TunnelSetup): Promise<void> {
    const { namespace, deviceName, vni, port, mtuBytes, other } = setup
    const node = vtepOf(setup)
    this.#sockets = await openSockets(node, this.#settings, silentLog)
    this.#device = await openDevice(deviceName, this.#settings, silentLog)
    const queuePackets = queuePacketsOf(this.#device, this.#settings, mtuBytes)
    await batch('ip', [`link set dev ${deviceName} netns ${namespace} txqueuelen ${queuePackets}`])
    await this.#workers.start(node, { device: this.#device, sockets: this.#sockets, tap: undefined })
    const vtep = { underlayAddress: parseIpAddress(other.underlay)!, port, vni, mac: other.mac }
    await this.#workers.group?.replaceTable([{ prefix: subnetOf(other), vtep }])
  }

  features(): string[] {
    return this.#workers.counters.features().flatMap(({ name, on }) => (on ? [name] : []))
  }

  /** The device ends with its descriptors. */
  async stop(): Promise<void> {
    await this.#workers.stop()
    if (this.#device !== null) await closeQueues(this.#device)
    if (this.#sockets !== null) await closeSockets(this.#sockets)
  }
}

function subnetOf({ address }: TunnelEnd): Ipv4Prefix {
  return parsePrefix(`${address}/32`)!
}

function vtepOf({ deviceName, vni, port, mtuBytes, own }: TunnelSetup): LocalVtep {
  return {
    backend: 'vxlan',
    encapsulation: 'vxlan',
    deviceName,
    vni,
    port,
    mtuBytes,
    mac: own.mac,
    underlayInterface: '',
    underlayAddress: parseIpAddress(own.underlay)!,
    networks: [{ family: 'ipv4', network: subnetOf(own), subnet: subnetOf(own) }],
  }
}
