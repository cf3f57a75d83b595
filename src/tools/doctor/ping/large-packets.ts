// The quick probe of plain `doctor` for an MTU black hole: a few peers, small packets and then full-size packets (sizes.ts
// says why not at the same time). `doctor --peers` and `ping NODE` measure the size that passes.
import type { NodeView, PeerView } from '../node-view.ts'
import { type Path, type PathOrigin, probedPaths } from '../path.ts'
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
}

/** Number of peers that are probed, all at the same time. */
export const PEERS_ASKED = 4

/** At most two series are lost, which take less than two seconds. */
const SERIES = { count: 3, intervalMs: 100, waitMs: 700, anyAnswer: true } as const

/** Takes about two seconds at most. @throws FlanneletteError `host-command`, `not-permitted` when ping itself fails */
export function probeLargePackets(
  view: NodeView,
  local: PathOrigin,
  { echo }: Pick<Probes, 'echo'>,
): Promise<LargePacketProbe[]> {
  const ask: Ask = (address, more) => echo(address, { ...SERIES, ...more })
  const tunnels = peersToAsk(view.peers).flatMap((peer) => probedPaths(peer, local))
  return Promise.all(tunnels.filter(({ steps }) => steps.includes('sizes')).map((path) => probe(path, ask)))
}

/** Peers from which packets were received recently first, silent ones last: they may answer again. */
const ORDER = ['active', 'receiving', 'sending', null, 'idle', 'no-answer', 'never-answered'] as const

function peersToAsk(peers: readonly PeerView[]): PeerView[] {
  const inOrder = ORDER.flatMap((state) => peers.filter((peer) => (peer.state ?? null) === state))
  return inOrder.slice(0, PEERS_ASKED)
}

async function probe(path: Path, ask: Ask): Promise<LargePacketProbe> {
  const { publicIp, subnet, answeringIp, tunnel } = path
  const once = async (): Promise<LargePacketProbe> => {
    const small = sizeAnswer(await ask(answeringIp))
    const large = small.passes ? await askSize(answeringIp, tunnel.mtuBytes, ask) : small
    return {
      publicIp,
      subnet,
      bytes: tunnel.mtuBytes,
      smallPasses: small.passes,
      largePasses: large.passes,
      limitBytes: large.limitBytes,
    }
  }
  const found = await once()
  // On a busy host a whole series may be late.
  return isBlackHole(found) || !found.smallPasses ? once() : found
}

/** Small packets are answered, large ones are not, and no limit is reported. */
export function isBlackHole({ smallPasses, largePasses, limitBytes }: LargePacketProbe): boolean {
  return smallPasses && !largePasses && limitBytes === null
}
