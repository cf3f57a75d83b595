// Packet sizes: finds the largest size that passes along a path without fragmentation, and the reason if a size does
// not pass. One probe is in flight at a time: a daemon sends packets that it reads together as one GSO batch, and
// virtual links (veth, bridges) pass such a batch whatever the size of its segments.

import { placeholder, prefixed, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { configRemedy } from '../../../config/network-set-remedy.ts'
import { leastUnderlayBytes, type Path, type PathOrigin, type TunnelDevice } from '../../node/path.ts'
import { outcome, type StepVerdict } from './step-verdict.ts'

export interface SizeResult {
  readonly passes: boolean
  /** The limit reported by a kernel or router, `null` if none was reported. */
  readonly limitBytes: number | null
}

export interface LargestPacket {
  /** Largest size that passed, in bytes; `null` when no size did. */
  readonly largestBytes: number | null
  /** The limit reported by a kernel or router; `null` when packets are lost silently. */
  readonly namedBytes: number | null
}

/** Every IPv4 host accepts packets of this size (RFC 791): smaller sizes are not tried. */
const SMALLEST_BYTES = 576

/**
 * Finds the largest size from {@link SMALLEST_BYTES} to `most` that passes, by bisection. `quick` probes find the limit,
 * a `patient` one confirms it.
 */
export async function findLargest(
  most: number,
  ask: (bytes: number, effort: 'quick' | 'patient') => Promise<SizeResult>,
): Promise<LargestPacket> {
  let namedBytes: number | null = null
  let largest = SMALLEST_BYTES - 1
  /** True once a quick probe proved wrong: the path is slow or loses packets. */
  let isUnreliable = false
  /** Sizes that did not pass; true if that is certain. */
  const failed = new Map<number, boolean>()
  while (largest < most && failed.get(largest + 1) !== true) {
    const bytes = nextSize(largest, [...failed.keys()], namedBytes) ?? most
    const isPatient = isUnreliable || failed.has(bytes)
    const { passes, limitBytes } = await ask(bytes, isPatient ? 'patient' : 'quick')
    namedBytes = limitBytes ?? namedBytes
    if (passes && failed.has(bytes)) {
      isUnreliable = true
      failed.clear()
    }
    if (passes) largest = bytes
    else failed.set(bytes, isPatient || limitBytes !== null)
  }
  return { largestBytes: largest < SMALLEST_BYTES ? null : largest, namedBytes }
}

/** Returns `null` while no size has failed. Usually a reported limit is right, so it is tried first. */
function nextSize(largest: number, failed: readonly number[], named: number | null): number | null {
  if (failed.length === 0) return null
  const fails = Math.min(...failed)
  if (named !== null && named >= largest && named < fails) return Math.max(named, largest + 1)
  return Math.ceil((largest + fails) / 2)
}

/** Returns `1351 to 1450`, or `1450` for a single size. */
export function sizeRange(least: number, most: number): string {
  return least === most ? `${most}` : `${least} to ${most}`
}

/**
 * Compares the sizes that a tunnel passes with its device's MTU. `above`: one byte more than the device should accept.
 * `underlay`: `null` when the peer's host does not answer.
 */
export function evaluateTunnelSizes(
  { tunnel, local }: Pick<Path, 'tunnel' | 'local'>,
  inTunnel: LargestPacket,
  above: SizeResult,
  underlay: LargestPacket | null,
): StepVerdict {
  const { mtuBytes: expected, overheadBytes } = tunnel
  const { underlayMtuBytes: whole } = local
  const path = underlay?.largestBytes ?? null
  const isPathSmaller = path !== null && path < Math.min(whole, expected + overheadBytes)
  const tooLarge = expected + overheadBytes > whole
  const needed = tooLarge
    ? `${expected} + ${overheadBytes} is more than the underlay's ${whole}`
    : `${whole} − ${overheadBytes}`
  const largest = inTunnel.largestBytes ?? 0
  if (largest < expected) {
    // A link may tolerate a few bytes more than its MTU, and probes may share a GSO batch with packets of pods.
    const safe =
      isPathSmaller && path - overheadBytes < largest
        ? `; only ${path - overheadBytes} is safe, since the underlay passes ${path}`
        : ''
    const text = `${holeText(inTunnel, expected)}; expected ${expected} (${needed})${safe}`
    if (tooLarge) {
      const next = `Set Backend.MTU to ${whole} or remove it, and then restart the daemons.`
      return outcome('bad', text, configRemedy(local, next, 'Backend.MTU='))
    }
    if (local.outerDf === 'set' && largest > 0 && largest === inTunnel.namedBytes) {
      const next = smallPathRemedy(tunnel, local, largest + overheadBytes)
      return outcome('warning', `${text}; pods learn the limit by ICMP and adapt`, next)
    }
    if (isPathSmaller) {
      const next = steps(smallPathRemedy(tunnel, local, path), icmpRemedy(tunnel, local))
      return { ...outcome('bad', text, next), pathMtuBytes: path }
    }
    const next =
      largest === 0
        ? step(
            `Find what drops large ${outerPackets(local)} between the nodes.`,
            sh`tracepath -n -l ${whole} ${placeholder('OTHER_NODE')}`,
            'both nodes',
          )
        : holeRemedy(tunnel, local, largest)
    return outcome('bad', text, next)
  }
  const limit = above.passes ? `${expected + 1} passes too` : `${expected + 1} too big for the tunnel (${needed})`
  const text = `${expected} passes, ${limit}; underlay ${underlay === null ? 'not proven' : `passes ${path ?? 'nothing large'}`}`
  if (tooLarge) {
    const next = `Each packet of ${expected} bytes is split into two fragments. Set Backend.MTU to ${whole}, or remove it.`
    return outcome('warning', text, configRemedy(local, next, 'Backend.MTU='))
  }
  if (isPathSmaller) {
    const where = tunnel.underlayFamily === 'ipv6' ? 'before they leave' : 'on the path'
    const next = smallPathRemedy(tunnel, local, path)
    return {
      ...outcome('warning', `${text} of ${whole}: large packets are fragmented ${where}`, next),
      pathMtuBytes: path,
    }
  }
  return outcome('good', text)
}

function holeText({ largestBytes, namedBytes }: LargestPacket, expected: number): string {
  const verb = largestBytes === expected - 1 ? 'is' : 'are'
  const effect = namedBytes === null ? `${verb} lost` : `${verb} refused (reported limit: ${namedBytes})`
  if (largestBytes === null) return `no large packet passes, ${SMALLEST_BYTES} to ${expected} ${effect}`
  return `${largestBytes} passes, ${sizeRange(largestBytes + 1, expected)} ${effect}`
}

/** Compares the sizes that a route passes with the MTU of its link; pods may send less. */
export function evaluateLinkSizes(
  { publicIp, tunnel, local }: Pick<Path, 'publicIp' | 'tunnel' | 'local'>,
  link: LargestPacket,
): StepVerdict {
  const { underlayMtuBytes: expected } = local
  const pods = tunnel.mtuBytes
  const largest = link.largestBytes ?? 0
  const what = largest === 0 ? 'no large packet passes' : `${largest} passes`
  if (largest >= expected) {
    return outcome('good', `${what}, the whole MTU of the link; pods send up to ${pods}`)
  }
  const text = `${what} of the link's ${expected}; pods send up to ${pods}`
  const next = step('Find the hop that drops large packets.', sh`tracepath -n -l ${expected} ${publicIp}`)
  return outcome(largest < pods ? 'bad' : 'warning', text, next)
}

function outerPackets({ backend }: PathOrigin): string {
  return backend.protocol === 'udp' ? 'UDP packets' : 'packets'
}

/** The remedy if larger packets are lost silently. `largest`: the largest pod packet that passes, in bytes. */
export function holeRemedy(tunnel: TunnelDevice, local: PathOrigin, largest: number): Remedy {
  const passes = largest + tunnel.overheadBytes
  const find = `The underlay seems to carry at most ${passes} bytes. Find what drops larger ${outerPackets(local)}.`
  const canLower = passes >= leastUnderlayBytes(local)
  return steps(
    find,
    canLower && prefixed('If you cannot fix that, ', lowerMtuRemedy(local, passes)),
    canLower && `That value is the underlay's MTU, and gives pods an MTU of ${largest}.`,
    icmpRemedy(tunnel, local),
  )
}

/** `limit`: the largest packet that the underlay passes, in bytes. */
function smallPathRemedy({ overheadBytes }: TunnelDevice, local: PathOrigin, limit: number): Remedy {
  const least = leastUnderlayBytes(local)
  const takes = `The path carries only ${limit} of ${local.underlayMtuBytes} bytes.`
  if (limit < least) return `${takes} Raise the MTU of the path, because pod traffic needs at least ${least}.`
  return steps(
    takes,
    lowerMtuRemedy(local, limit),
    `That gives the overlay an MTU of ${limit - overheadBytes}. Or raise the MTU of the path.`,
    `If other connections between the hosts stall too, such as that to the store, lower the MTU of their interfaces to ${limit}.`,
  )
}

/**
 * With DF set a small path MTU causes losses only if its ICMP is filtered; over IPv6 always, since no router fragments.
 */
function icmpRemedy({ underlayFamily }: TunnelDevice, { outerDf, backend }: PathOrigin): string {
  if (underlayFamily === 'ipv6') return 'Or allow ICMPv6 "packet too big" messages from the routers to the nodes.'
  if (outerDf === 'clear') return ''
  const clear = backend.copiesDfAndTtl ? '' : ' Or run the daemons with --outer-df clear.'
  return `Or allow ICMP "fragmentation needed" messages from the routers to the nodes.${clear}`
}

/** Names the setting that lowers the size of tunnel packets. */
function lowerMtuRemedy(local: PathOrigin, underlayBytes: number): Remedy {
  if (!local.backend.hasMtuKey) return `Set the MTU of the underlay interface to ${underlayBytes} on all nodes.`
  return configRemedy(local, `Set Backend.MTU to ${underlayBytes} on all nodes.`, `Backend.MTU=${underlayBytes}`)
}
