// Packet sizes: finds the largest size that passes along a path without fragmentation, and the reason if a size does
// not pass. Several sizes are probed at a time, so that lost sizes cost one wait for all of them.
import { type Outcome, outcome } from './outcome.ts'
import { leastUnderlayBytes, type Path, type PathOrigin, type TunnelDevice } from './path.ts'

/** Probe result of one packet size. */
export interface SizeAnswer {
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

/** Number of sizes probed at the same time. */
const PARALLEL = 8

/** Every IPv4 host accepts packets of this size (RFC 791): smaller sizes are not tried. */
const SMALLEST_BYTES = 576

/** Finds the largest size from {@link SMALLEST_BYTES} to `most` that passes. */
export async function findLargest(
  most: number,
  ask: (bytes: number) => Promise<SizeAnswer>,
  signal?: AbortSignal,
): Promise<LargestPacket> {
  let whole = await ask(most)
  // A lost packet may be bad luck; a reported limit is certain.
  if (!whole.passes && whole.limitBytes === null) whole = await ask(most)
  if (whole.passes) return { largestBytes: most, namedBytes: null }
  let namedBytes = whole.limitBytes
  let largest = SMALLEST_BYTES - 1
  /** Sizes that did not pass; certain if a limit was reported, or if they were lost twice. */
  const failed = new Map([[most, true]])
  const askAll = async (sizes: readonly number[]) => {
    const answers = await Promise.all(sizes.map((bytes) => ask(bytes)))
    for (const [index, { passes, limitBytes }] of answers.entries()) {
      const bytes = sizes[index]!
      if (passes) largest = Math.max(largest, bytes)
      else failed.set(bytes, limitBytes !== null || failed.has(bytes))
      namedBytes ??= limitBytes
    }
  }
  // Usually the reported limit is right, and only the size above it remains to be probed.
  if (namedBytes !== null && namedBytes > largest && namedBytes < most) await askAll([namedBytes, namedBytes + 1])
  // A path may change meanwhile, and pass a size that was refused before.
  while (largest < most && signal?.aborted !== true) {
    // If a small size was lost although a larger one passed, the larger one counts.
    const fails = Math.min(...[...failed.keys()].filter((bytes) => bytes > largest))
    if (fails - largest > 1) await askAll(between(largest, fails))
    else if (failed.get(fails) === true) break
    else await askAll([fails])
  }
  return { largestBytes: largest < SMALLEST_BYTES ? null : largest, namedBytes }
}

/** Returns up to {@link PARALLEL} sizes spread over the open interval. */
function between(low: number, high: number): number[] {
  const room = high - low - 1
  const count = Math.min(PARALLEL, room)
  return Array.from({ length: count }, (_, index) => low + Math.ceil(((index + 1) * room) / count))
}

/**
 * Compares the sizes that a tunnel passes with its device's MTU. `above`: one byte more than the device should accept.
 * `underlay`: `null` when the peer's host does not answer.
 */
export function judgeTunnelSizes(
  { tunnel, local }: Pick<Path, 'tunnel' | 'local'>,
  inTunnel: LargestPacket,
  above: SizeAnswer,
  underlay: LargestPacket | null,
): Outcome {
  const { mtuBytes: expected, overheadBytes } = tunnel
  const { underlayMtuBytes: whole } = local
  const path = underlay?.largestBytes ?? null
  const isPathSmaller = path !== null && path < whole
  const tooLarge = expected + overheadBytes > whole
  const needed = tooLarge
    ? `${expected} + ${overheadBytes} is more than the underlay's ${whole}`
    : `${whole} − ${overheadBytes}`
  const largest = inTunnel.largestBytes ?? 0
  if (largest < expected) {
    const text = `${holeText(inTunnel, expected)}; expected ${expected} (${needed})`
    if (tooLarge) {
      return outcome('bad', text, `set Backend.MTU to ${whole} or leave it out, then restart the daemons`)
    }
    if (local.outerDf === 'set' && largest > 0 && largest === inTunnel.namedBytes) {
      const next = smallPathAdvice(tunnel, local, largest + overheadBytes)
      return outcome('warning', `${text}; pods learn the limit by ICMP and adapt`, next)
    }
    if (isPathSmaller) return outcome('bad', text, smallPathAdvice(tunnel, local, path) + icmpAdvice(tunnel, local))
    const next =
      largest === 0
        ? `find what drops large UDP between the nodes: tracepath -n -l ${whole} on both`
        : holeAdvice(tunnel, local, largest)
    return outcome('bad', text, next)
  }
  const limit = above.passes ? `${expected + 1} passes too` : `${expected + 1} too big for the tunnel (${needed})`
  const text = `${expected} passes, ${limit}; underlay ${underlay === null ? 'not proven' : `passes ${path ?? 'nothing large'}`}`
  if (tooLarge) {
    const next = `each packet of ${expected} is fragmented into two: set Backend.MTU to ${whole} or leave it out`
    return outcome('warning', text, next)
  }
  if (isPathSmaller) {
    const where = tunnel.underlayFamily === 'IPv6' ? 'before they leave' : 'on the path'
    const next = smallPathAdvice(tunnel, local, path)
    return outcome('warning', `${text} of ${whole}: large packets are fragmented ${where}`, next)
  }
  return outcome('good', text)
}

function holeText({ largestBytes, namedBytes }: LargestPacket, expected: number): string {
  const effect = namedBytes === null ? 'are lost' : `are refused (reported limit: ${namedBytes})`
  if (largestBytes === null) return `no large packet passes, ${SMALLEST_BYTES} to ${expected} ${effect}`
  return `${largestBytes} passes, ${largestBytes + 1} to ${expected} ${effect}`
}

/** Compares the sizes that a route passes with the MTU of its link; pods may send less. */
export function judgeLinkSizes(
  { publicIp, tunnel, local }: Pick<Path, 'publicIp' | 'tunnel' | 'local'>,
  link: LargestPacket,
): Outcome {
  const { underlayMtuBytes: expected } = local
  const pods = tunnel.mtuBytes
  const largest = link.largestBytes ?? 0
  const what = largest === 0 ? 'no large packet passes' : `${largest} passes`
  if (largest >= expected) {
    return outcome('good', `${what}, the whole MTU of the link; pods send up to ${pods}`)
  }
  const text = `${what} of the link's ${expected}; pods send up to ${pods}`
  const next = `find the hop that drops them: tracepath -n -l ${expected} ${publicIp}`
  return outcome(largest < pods ? 'bad' : 'warning', text, next)
}

/** The remedy if larger packets are lost silently. `largest`: the largest pod packet that passes, in bytes. */
export function holeAdvice(tunnel: TunnelDevice, local: PathOrigin, largest: number): string {
  const passes = largest + tunnel.overheadBytes
  const set = passes < leastUnderlayBytes(local) ? '' : `set Backend.MTU to ${passes} on all nodes, or `
  return `the underlay seems to pass ${passes}: ${set}find what drops larger UDP${icmpAdvice(tunnel, local)}`
}

/** `limit`: the largest packet that the underlay passes, in bytes. */
function smallPathAdvice({ overheadBytes }: TunnelDevice, local: PathOrigin, limit: number): string {
  const least = leastUnderlayBytes(local)
  const takes = `the path passes ${limit} of ${local.underlayMtuBytes} bytes`
  if (limit < least) return `${takes}, and packets of pods need ${least} there: raise the MTU of the path`
  return `${takes}: set Backend.MTU to ${limit} (overlay ${limit - overheadBytes}) on all nodes, or raise the MTU of the path`
}

/**
 * With DF set a small path MTU causes losses only if its ICMP is filtered; over IPv6 always, since no router fragments.
 */
export function icmpAdvice(
  { underlayFamily }: Pick<TunnelDevice, 'underlayFamily'>,
  { outerDf }: Pick<PathOrigin, 'outerDf'>,
): string {
  if (underlayFamily === 'IPv6') return '; or let ICMPv6 "packet too big" of the routers reach the nodes'
  if (outerDf === 'clear') return ''
  return '; or let ICMP "fragmentation needed" of the routers reach the nodes; or run them with --outer-df clear'
}
