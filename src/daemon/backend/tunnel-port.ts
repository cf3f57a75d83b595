// Tries the UDP port of a tunnel. If another program has the port, the error names that program and a free port.
import { FlanneletteError } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { type BusyPort, busyPortInWords, busyPortRemedy, portAssignments } from '../../config/tunnel-port.ts'
import { type LinkInfo, showJson } from '../../host/ip.ts'
import {
  findFreePortAfter,
  holderOfSocket,
  isUdpPortFree,
  isUdpPortInUse,
  readUdpSockets,
} from '../../host/udp-ports.ts'
import type { VtepPlan } from './node.ts'

type PortOfTunnel = Pick<VtepPlan, 'backend' | 'deviceName' | 'port'>

export class TunnelPortError extends FlanneletteError {
  readonly busy: BusyPort

  constructor(busy: BusyPort) {
    super('port-busy', busyPortInWords(busy), { remedy: busyPortRemedy(busy) })
    this.busy = busy
  }
}

/** @throws TunnelPortError */
export async function tryPort(local: VtepPlan): Promise<void> {
  if (await isUdpPortInUse(local.port, familyOf(local.underlayAddress))) throw await describeBusyPort(local)
}

/** A WireGuard device listens in both. @throws TunnelPortError */
export async function tryPortInBothFamilies(local: PortOfTunnel): Promise<void> {
  if (!(await isUdpPortFree(local.port))) throw await describeBusyPort(local)
}

export async function describeBusyPort({ backend, deviceName, port }: PortOfTunnel): Promise<TunnelPortError> {
  const assignments = portAssignments(backend, deviceName, await findFreePortAfter(port))
  // The port is busy whether or not its holder can be read.
  const holder = await findHolder(port).catch(() => null)
  return new TunnelPortError({ port, holder, assignments })
}

/** The device that flanneld leaves behind belongs to this network, whose port must stay. Resolves with `null` for any other holder. */
export async function flanneldDeviceError({ deviceName, port }: PortOfTunnel): Promise<FlanneletteError | null> {
  const vtep = await findVtep(port).catch(() => undefined)
  if (vtep?.ifname !== deviceName) return null
  const holder = `the kernel vxlan device ${deviceName}`
  return new FlanneletteError('port-busy', busyPortInWords({ port, holder }), {
    remedy: steps(
      step('If flanneld has made that device, stop flanneld and delete the device.', sh`ip link delete ${deviceName}`),
      'Or use --dataplane kernel, which takes the device over.',
    ),
  })
}

async function findVtep(port: number): Promise<LinkInfo | undefined> {
  const vteps = await showJson<LinkInfo>('ip', ['link', 'show', 'up', 'type', 'vxlan'])
  return vteps.find(({ linkinfo }) => linkinfo?.info_data?.port === port)
}

async function findHolder(port: number): Promise<string | null> {
  const vtep = await findVtep(port)
  if (vtep !== undefined) return `the kernel vxlan device ${vtep.ifname}`
  const socket = (await readUdpSockets()).find((candidate) => candidate.port === port)
  return socket === undefined ? null : holderOfSocket(socket)
}
