// Tries the UDP port of a tunnel. If another program has the port, the error names that program and a free port.
import { FlanneletteError } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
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

async function findHolder(port: number): Promise<string | null> {
  const vteps = await showJson<LinkInfo>('ip', ['link', 'show', 'up', 'type', 'vxlan'])
  const vtep = vteps.find(({ linkinfo }) => linkinfo?.info_data?.port === port)
  if (vtep !== undefined) return `the kernel vxlan device ${vtep.ifname}`
  const socket = (await readUdpSockets()).find((candidate) => candidate.port === port)
  return socket === undefined ? null : holderOfSocket(socket)
}
