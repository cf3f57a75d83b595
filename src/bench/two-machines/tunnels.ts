// This machine's ends of the two tunnels. Each has its device and its address in a network namespace of its own, and only its
// UDP sockets on the host. So the host gets no address, route, rule or setting.
import { existsSync, rmSync } from 'node:fs'
import { formatMac, parseIpAddress } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { holdFileLock } from '../../base/file-lock.ts'
import { familyOf } from '../../base/ip-family.ts'
import { overheadBytes } from '../../config/mtu.ts'
import { attempt, run } from '../../host/command.ts'
import { batch } from '../../host/ip.ts'
import { endProcesses, identify, networkNamespaceOf } from '../../host/process.ts'
import { namespacesDirectory } from '../../host/user-namespace.ts'
import { type ControlEnds, TUNNEL_PORTS, type TunnelKind } from './protocol.ts'
import type { TunnelEngine, TunnelSetup } from './userspace-tunnel.ts'

const DEVICE = 'flannel-bench'
const VNI = 5300
/** RFC 2544 reserves these addresses for benchmarks. */
export const INNER_ENDS = {
  client: { address: '198.18.0.1', mac: 0x0200_c612_0001 },
  server: { address: '198.18.0.2', mac: 0x0200_c612_0002 },
} as const

/** Hosts that are namespaces of one machine share /run, so the names include that of the host. */
function ownName(): string {
  return `flannelette.bench.${networkNamespaceOf('self')}`
}

export function tunnelNamespace(kind: TunnelKind): string {
  return `${ownName()}.${kind}`
}

/**
 * Runs `use` as the only benchmark with tunnels on this host. Removes them afterwards, and first those of a killed run.
 * @throws FlanneletteError `port-busy` beside another one
 */
export async function withTunnels<T>(use: (tunnels: Tunnels) => Promise<T>): Promise<T> {
  const lock = `/run/${ownName()}.lock`
  const unlock = await holdFileLock(lock, 0)
  if (unlock === null) {
    throw new FlanneletteError('port-busy', 'this machine already runs `bench serve` or `bench --to`', {
      remedy:
        'The server and the client must run on different machines. Stop the other command, or wait until it has finished.',
    })
  }
  const tunnels = new Tunnels()
  try {
    await tunnels.removeAll()
    return await use(tunnels).finally(() => tunnels.removeAll())
  } finally {
    rmSync(lock, { force: true })
    unlock()
  }
}

export class Tunnels {
  #engine: TunnelEngine | null = null

  /** What a failure leaves is removed with the rest. @throws FlanneletteError */
  async build(kind: TunnelKind, ends: ControlEnds, linkMtuBytes: number): Promise<void> {
    const setup = setupOf(kind, ends, linkMtuBytes)
    const { namespace, own, other, mtuBytes } = setup
    await run(['ip', 'netns', 'add', namespace])
    if (kind === 'kernel') {
      await addVxlanDevice(setup)
    } else {
      const { TunnelEngine } = await import('./userspace-tunnel.ts')
      this.#engine = new TunnelEngine()
      await this.#engine.start(setup)
    }
    const commands = [
      'link set dev lo up',
      `link set dev ${DEVICE} mtu ${mtuBytes} up`,
      `address add ${own.address} peer ${other.address} dev ${DEVICE}`,
      ...(kind === 'kernel' ? [`neigh add ${other.address} lladdr ${formatMac(other.mac)} dev ${DEVICE}`] : []),
    ]
    await batch('ip', commands, { namespace })
  }

  /** The offloads that our engine uses. */
  features(): string[] {
    return this.#engine?.features() ?? []
  }

  async removeAll(): Promise<void> {
    await this.#engine?.stop()
    this.#engine = null
    for (const kind of ['kernel', 'ours'] as const) await removeNamespace(tunnelNamespace(kind))
  }
}

function setupOf(kind: TunnelKind, { role, local, peer }: ControlEnds, linkMtuBytes: number): TunnelSetup {
  if (parseIpAddress(local) === null || parseIpAddress(peer) === null) {
    throw new FlanneletteError('interface-unsuitable', `a tunnel cannot use the link-local address ${peer}`, {
      remedy: 'Give another address of the server in --to.',
    })
  }
  return {
    namespace: tunnelNamespace(kind),
    deviceName: DEVICE,
    vni: VNI,
    port: TUNNEL_PORTS[kind],
    mtuBytes: linkMtuBytes - overheadBytes('vxlan', familyOf(local) === 'ipv6'),
    own: { ...INNER_ENDS[role], underlay: local },
    other: { ...INNER_ENDS[role === 'client' ? 'server' : 'client'], underlay: peer },
  }
}

/** The socket of the device stays in the namespace from which the device was requested. */
function addVxlanDevice({ namespace, vni, port, own, other }: TunnelSetup): Promise<void> {
  const vxlan = `type vxlan id ${vni} dstport ${port} local ${own.underlay} remote ${other.underlay} nolearning udpcsum`
  return batch('ip', [`link add ${DEVICE} netns ${namespace} address ${formatMac(own.mac)} ${vxlan}`])
}

/** Only the name may be left of a namespace, so the first two commands may fail. */
async function removeNamespace(namespace: string): Promise<void> {
  if (!existsSync(`${namespacesDirectory()}/${namespace}`)) return
  const { stdout } = await attempt(['ip', 'netns', 'pids', namespace])
  const processes = (stdout.match(/\d+/g) ?? []).flatMap((pid) => identify(Number(pid)) ?? [])
  await endProcesses(processes, 0)
  // The kernel would free the port only some time after the namespace is gone.
  await attempt(['ip', '-n', namespace, 'link', 'delete', 'dev', DEVICE])
  await run(['ip', 'netns', 'delete', namespace])
}
