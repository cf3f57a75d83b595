// The socket of WireGuard's userspace programs (wireguard.com/xplatform): lines of `key=value` with keys in hex, ended by an
// empty line. Requests and answers contain secrets, so no error quotes them.
import { connect } from 'node:net'
import { getSystemErrorName } from 'node:util'
import { FlanneletteError } from '../../../base/errors.ts'
import { ZERO_KEY } from '../../../config/backends/wireguard.ts'
import { canonicalSubnet, type DeviceChange, type DevicePeer, type DeviceState, type PeerSettings } from './device.ts'

/** Longest time without a byte, milliseconds. A change of thousands of peers takes a key exchange for each. */
const SILENCE_MS = { get: 5000, set: 20_000 } as const

/** No program serves the socket. `isHung`: a program has it open, and does not answer. */
export class NoResponseError extends FlanneletteError {
  readonly isHung: boolean

  constructor(path: string, isHung: boolean) {
    super('host-command', `${isHung ? 'the program does not answer' : 'no program listens'} at ${path}`)
    this.isHung = isHung
  }
}

/** @throws NoResponseError, FlanneletteError `host-command`, Error of the socket */
export async function readProgram(path: string, silenceMs: number = SILENCE_MS.get): Promise<DeviceState> {
  const [own = '', ...peers] = (await exchange(path, ['get=1'], silenceMs)).split(/^public_key=/m)
  const fields = fieldsOf(own)
  return {
    privateKey: keyFrom(fields.get('private_key')),
    port: Number(fields.get('listen_port') ?? 0),
    peers: new Map(peers.map((text) => [keyFrom(text.slice(0, text.indexOf('\n'))) ?? ZERO_KEY, parsePeer(text)])),
  }
}

/** @throws as `readProgram` */
export async function changeProgram(path: string, { privateKey, port, removed, changed }: DeviceChange): Promise<void> {
  const lines = [
    'set=1',
    ...(privateKey === undefined ? [] : [`private_key=${hexOf(privateKey)}`]),
    ...(port === undefined ? [] : [`listen_port=${port}`]),
    ...removed.flatMap((publicKey) => [`public_key=${hexOf(publicKey)}`, 'remove=true']),
    ...changed.flatMap(peerLines),
  ]
  await exchange(path, lines, SILENCE_MS.set)
}

function peerLines({ publicKey, access, keepsSubnets, endpoint, keepaliveSeconds }: PeerSettings): string[] {
  const lines = [`public_key=${hexOf(publicKey)}`]
  if (access !== null) {
    lines.push(`preshared_key=${hexOf(access.presharedKey ?? ZERO_KEY)}`)
    if (!keepsSubnets) lines.push('replace_allowed_ips=true')
    lines.push(...access.subnets.map((subnet) => `allowed_ip=${subnet}`))
  }
  if (endpoint !== null) lines.push(`endpoint=${endpoint}`)
  return [...lines, `persistent_keepalive_interval=${keepaliveSeconds}`]
}

function parsePeer(text: string): DevicePeer {
  const fields = fieldsOf(text)
  const numberOf = (name: string) => Number(fields.get(name) ?? 0)
  return {
    presharedKey: keyFrom(fields.get('preshared_key')),
    subnets: [...text.matchAll(/^allowed_ip=(.*)$/gm)].map((match) => canonicalSubnet(match[1]!)),
    endpoint: fields.get('endpoint') ?? null,
    keepaliveSeconds: numberOf('persistent_keepalive_interval'),
    handshakeWallMs:
      numberOf('last_handshake_time_sec') * 1000 + Math.floor(numberOf('last_handshake_time_nsec') / 1e6),
    sentBytes: numberOf('tx_bytes'),
    receivedBytes: numberOf('rx_bytes'),
  }
}

function fieldsOf(text: string): ReadonlyMap<string, string> {
  return new Map([...text.matchAll(/^(\w+)=(.*)$/gm)].map((match) => [match[1]!, match[2]!]))
}

function hexOf(key: string): string {
  return Buffer.from(key, 'base64').toString('hex')
}

/** Returns `null` for a missing key and for a key of zeros. */
function keyFrom(hex = ''): string | null {
  return /^0*$/.test(hex) ? null : Buffer.from(hex, 'hex').toString('base64')
}

/** Errors of a socket whose program has ended. */
const GONE = ['ENOENT', 'ECONNREFUSED', 'ECONNRESET', 'EPIPE']
/** The end of every response, and the most characters that it has. */
const STATUS_LINE = /errno=-?(\d+)\n\n/
const STATUS_LENGTH = 32

/** Sends one request on a new connection, and resolves with the response. */
function exchange(path: string, lines: readonly string[], silenceMs: number): Promise<string> {
  const socket = connect({ path, timeout: silenceMs }).setEncoding('latin1')
  const parts: string[] = []
  let tail = ''
  return new Promise<string>((resolve, reject) => {
    socket.on('timeout', () => reject(new NoResponseError(path, true)))
    socket.on('close', () => reject(new NoResponseError(path, false)))
    socket.on('error', (error: NodeJS.ErrnoException) => {
      reject(GONE.includes(error.code ?? '') ? new NoResponseError(path, false) : error)
    })
    socket.on('data', (text: string) => {
      parts.push(text)
      tail = tail.slice(-STATUS_LENGTH) + text
      const errno = STATUS_LINE.exec(tail)?.[1]
      if (errno === '0') resolve(parts.join(''))
      else if (errno !== undefined) reject(refusal(path, Number(errno)))
    })
    socket.write(`${lines.join('\n')}\n\n`)
  }).finally(() => socket.destroy())
}

function refusal(path: string, errno: number): FlanneletteError {
  const name = errno > 0 && errno < 4096 ? getSystemErrorName(-errno) : 'an unknown error'
  return new FlanneletteError('host-command', `the program at ${path} refused a request (${name})`)
}
