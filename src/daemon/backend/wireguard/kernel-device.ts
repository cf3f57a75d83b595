// The kernel's WireGuard device, configured by `wg`. Secret keys reach `wg` through a pipe, never as arguments.
import { ZERO_KEY } from '../../../config/backends/wireguard.ts'
import { attempt, commandFailure, isInstalled, MissingProgramError, run } from '../../../host/command.ts'
import { batch, type LinkInfo } from '../../../host/ip.ts'
import { DEVICE_ALIAS } from '../../../host/routes/route-entry.ts'
import {
  canonicalSubnet,
  type DeviceChange,
  type DevicePeer,
  type DeviceState,
  type PeerSettings,
  type WireguardDevice,
} from './device.ts'

const PROBE_DEVICE = 'flannel-wg.try'
/** Peers in one command line, which must stay below the kernel's limit for arguments. */
const PEERS_PER_COMMAND = 500
/** Node gives a child a socket as standard input, which cannot be opened by its path; `cat` makes a pipe of it. */
const ADD_CONFIG = 'cat | wg addconf "$0" /proc/self/fd/0'

/** Creates and deletes a device; the kernel loads its module for that. @throws FlanneletteError `host-command` */
export async function kernelHasWireguard(): Promise<boolean> {
  const argv = ['ip', 'link', 'add', PROBE_DEVICE, 'type', 'wireguard']
  const result = await attempt(argv)
  if (/Unknown device type|not supported/i.test(result.stderr)) return false
  // A daemon that was killed at this point has left its device.
  if (result.exitCode !== 0 && !/File exists/.test(result.stderr)) throw commandFailure(argv, result)
  await attempt(['ip', 'link', 'delete', PROBE_DEVICE])
  return true
}

export class KernelDevice implements WireguardDevice {
  readonly implementation = 'kernel'
  readonly pid = null
  /** Each read starts a program. */
  readonly #name: string

  constructor(name: string) {
    this.#name = name
  }

  requireTools(): void {
    if (!isInstalled('wg')) throw new MissingProgramError('wg')
  }

  async ensure(link: LinkInfo | null): Promise<boolean> {
    const name = this.#name
    if (link === null)
      await batch('ip', [`link add ${name} type wireguard`, `link set dev ${name} alias ${DEVICE_ALIAS}`])
    return false
  }

  async read(): Promise<DeviceState> {
    return parseDump(await run(['wg', 'show', this.#name, 'dump']))
  }

  async apply(change: DeviceChange): Promise<void> {
    await this.#set(change.removed.map((publicKey) => ['peer', publicKey, 'remove']))
    const input = configText(change)
    if (input !== '') await run(['sh', '-c', ADD_CONFIG, this.#name], { input })
    // `addconf` would replace the subnets of these peers as well.
    await this.#set(change.changed.filter(({ access }) => access === null).map(peerWords))
  }

  async #set(peers: readonly (readonly string[])[]): Promise<void> {
    for (let first = 0; first < peers.length; first += PEERS_PER_COMMAND) {
      const result = await attempt(['wg', 'set', this.#name, ...peers.slice(first, first + PEERS_PER_COMMAND).flat()])
      if (result.exitCode !== 0) throw commandFailure(['wg', 'set', this.#name], result)
    }
  }
}

function peerWords({ publicKey, endpoint, keepaliveSeconds }: PeerSettings): string[] {
  const where = endpoint === null ? [] : ['endpoint', endpoint]
  return ['peer', publicKey, ...where, 'persistent-keepalive', String(keepaliveSeconds)]
}

/** The part of a change that has secrets, in the file format of wg(8); empty without such a part. */
function configText({ privateKey, port, changed }: DeviceChange): string {
  const own = [
    ...(privateKey === undefined ? [] : [`PrivateKey = ${privateKey}`]),
    ...(port === undefined ? [] : [`ListenPort = ${port}`]),
  ]
  const peers = changed.flatMap(({ publicKey, access, endpoint, keepaliveSeconds }) => {
    if (access === null) return []
    return [
      '[Peer]',
      `PublicKey = ${publicKey}`,
      `PresharedKey = ${access.presharedKey ?? ZERO_KEY}`,
      // `wg` refuses a line without a value. It always replaces the list, within one call of the kernel.
      ...(access.subnets.length === 0 ? [] : [`AllowedIPs = ${access.subnets.join(', ')}`]),
      ...(endpoint === null ? [] : [`Endpoint = ${endpoint}`]),
      `PersistentKeepalive = ${keepaliveSeconds}`,
    ]
  })
  return [...(own.length === 0 ? [] : ['[Interface]']), ...own, ...peers].map((line) => `${line}\n`).join('')
}

/** Reads the output of `wg show DEVICE dump`: a line for the device and one for each peer, with tabs between the values. */
function parseDump(text: string): DeviceState {
  const valuesOf = (line: string) => line.split('\t').map((value) => (value === '(none)' ? null : value))
  const [[privateKey = null, , port] = [], ...rows] = text.trimEnd().split('\n').map(valuesOf)
  const peers = rows.map(
    ([publicKey, presharedKey = null, endpoint = null, subnets, handshake, received, sent, keepalive]) => {
      const peer: DevicePeer = {
        presharedKey,
        endpoint,
        subnets: subnets?.split(',').map(canonicalSubnet) ?? [],
        // The word for 0 is `off`.
        keepaliveSeconds: Number(keepalive) || 0,
        handshakeWallMs: Number(handshake) * 1000,
        sentBytes: Number(sent),
        receivedBytes: Number(received),
      }
      return [publicKey ?? '', peer] as const
    },
  )
  return { privateKey, port: Number(port), peers: new Map(peers) }
}
