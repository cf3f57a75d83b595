// The quick probe of plain `doctor` for loss and MTU black holes: a few peers, small packets and then full-size packets
// (sizes.ts says why not at the same time). `doctor --peers` and `ping NODE` measure the size that passes.

import type { NodeView, PeerView } from '../node-view.ts'
import { type Path, type PathOrigin, probedPaths } from '../path.ts'
import { despiteLoss, measureLoss } from './loss.ts'
import type { PacketLoss } from './outcome.ts'
import { type Ask, askSize, type Probes, sizeAnswer } from './probes.ts'

/** Result of a small and a large packet to a peer through one tunnel. */
export interface LargePacketProbe {
  readonly publicIp: string
  readonly subnet: string
  /** Length of the large packet, the MTU of the tunnel, bytes. */
  readonly bytes: number
  readonly smallPasses: boolean
  readonly largePasses: boolean
  /** The limit reported by a kernel or router, bytes; `null` if none was reported. */
  readonly limitBytes: number | null
  /** True for a direct route. Default: false. */
  readonly direct?: boolean
  /** Present if some probes pass and others do not. */
  readonly loss?: PacketLoss
}

/** Number of peers that are probed, all at the same time. */
export const PEERS_ASKED = 4

/** At most two series are lost, which take less than two seconds. */
const SERIES = { count: 3, intervalMs: 100, waitMs: 700, anyAnswer: true } as const

/** Takes a few seconds at most. @throws FlanneletteError `host-command`, `not-permitted` when ping itself fails */
export function probeLargePackets(view: NodeView, local: PathOrigin, probes: Probes): Promise<LargePacketProbe[]> {
  const tunnels = peersToAsk(view.peers).flatMap((peer) => probedPaths(peer, local))
  return Promise.all(tunnels.filter(({ steps }) => steps.includes('sizes')).map((path) => probe(path, probes)))
}

/** Peers from which packets were received recently first, silent ones last: they may answer again. */
const ORDER = ['active', 'receiving', 'sending', null, 'idle', 'no-answer', 'never-answered'] as const

export function peersToAsk(peers: readonly PeerView[]): PeerView[] {
  const inOrder = ORDER.flatMap((state) => peers.filter((peer) => (peer.state ?? null) === state))
  return inOrder.slice(0, PEERS_ASKED)
}

async function probe(path: Path, probes: Probes): Promise<LargePacketProbe> {
  const { publicIp, subnet, answeringIp, tunnel } = path
  const ask: Ask = (address, more) => probes.echo(address, { ...SERIES, ...more })
  const first = await askBothSizes(path, ask)
  const loss = await measureLoss(answeringIp, first.smallPasses, probes)
  // On a busy host a whole series may be late.
  const isInDoubt = isBlackHole(first) || !first.smallPasses
  const sizes = isInDoubt ? await askBothSizes(path, despiteLoss(ask, loss)) : first
  return {
    publicIp,
    subnet,
    direct: path.kind === 'route',
    bytes: tunnel.mtuBytes,
    ...sizes,
    ...(loss !== null && { loss }),
  }
}

type SizeResults = Pick<LargePacketProbe, 'smallPasses' | 'largePasses' | 'limitBytes'>

async function askBothSizes({ answeringIp, tunnel }: Path, ask: Ask): Promise<SizeResults> {
  const small = sizeAnswer(await ask(answeringIp))
  const large = small.passes ? await askSize(answeringIp, tunnel.mtuBytes, ask) : small
  return { smallPasses: small.passes, largePasses: large.passes, limitBytes: large.limitBytes }
}

/** Small packets are answered, large ones are not, and no limit is reported. */
export function isBlackHole({ smallPasses, largePasses, limitBytes }: SizeResults): boolean {
  return smallPasses && !largePasses && limitBytes === null
}
