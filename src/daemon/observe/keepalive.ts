// Sends the keepalives that the peer watch asks for: empty ICMP echo requests to the overlay addresses of peers. They pass
// both dataplanes as packets of pods do, and the peer's kernel replies, whichever daemon runs there.
import { constants } from 'node:os'
import { getSystemErrorName } from 'node:util'
import { monotonicClock } from '../../../dataplane/index.ts'
import type { Clock } from '../../base/clock.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
import { type CheckResult, Reconciler, type Watch } from '../../base/reconciler.ts'
import type { EchoSocket } from '../../host/echo-socket.native.ts'
import type { PeerWatch } from '../../model/status/peer-watch.ts'

const ROUND_MS = 1000
/** Most keepalives of a round: even if the dataplane drops all of them, the rate stays below that of the drop alert. */
const MAX_PER_ROUND = 8

/** Sends keepalives until stopped. @throws FlanneletteError `not-permitted` without CAP_NET_RAW, `host-command` */
export async function startKeepalive(watch: PeerWatch, clock: Clock): Promise<Watch> {
  const sockets = { ipv4: await open('ipv4'), ipv6: await open('ipv6') }
  const monotonicMs = monotonicClock()
  const check = async (): Promise<CheckResult> => {
    const replied = new Set(Object.values(sockets).flatMap((socket) => socket?.replies() ?? []))
    const due = watch.nextKeepalives(replied, MAX_PER_ROUND, monotonicMs())
    for (const address of due) sockets[familyOf(address)]?.send(address)
    return 'in-sync'
  }
  const loop = new Reconciler({ clock, check, intervalMs: ROUND_MS })
  return {
    stop() {
      void loop.stop()
      for (const socket of Object.values(sockets)) socket?.close()
    },
  }
}

/**
 * Sends keepalives only while packets of pods have no response, to tell one-way traffic from a silent peer, and to peers behind
 * a hub. At other times it has no socket and no timer, so that an idle daemon sleeps.
 */
export class OnDemandKeepalive implements Watch {
  readonly #watch: PeerWatch
  readonly #clock: Clock
  #sender: Promise<Watch | null> | null = null

  constructor(watch: PeerWatch, clock: Clock) {
    this.#watch = watch
    this.#clock = clock
  }

  /** Must be called after each update of the peer watch. */
  update(): void {
    if (!this.#watch.needsKeepalives) {
      this.stop()
      return
    }
    // The daemon does not require CAP_NET_RAW. Without a socket, the counters alone decide the state of a peer.
    this.#sender ??= startKeepalive(this.#watch, this.#clock).catch(() => null)
  }

  stop(): void {
    void this.#sender?.then((sender) => sender?.stop())
    this.#sender = null
  }
}

/** Resolves with `null` if the kernel lacks the family: then no tunnel has it. */
async function open(family: IpFamily): Promise<EchoSocket | null> {
  const { openEcho } = await import('../../host/echo-socket.native.ts')
  const socket = openEcho(family)
  if (typeof socket !== 'number') return socket
  if (socket === constants.errno.EAFNOSUPPORT) return null
  const message = `cannot open an ICMP socket for --peer-keepalive (${getSystemErrorName(-socket)})`
  if (socket === constants.errno.EPERM || socket === constants.errno.EACCES) {
    throw new FlanneletteError('not-permitted', message, {
      remedy: 'Grant the daemon CAP_NET_RAW, or remove --peer-keepalive.',
    })
  }
  const remedy = "Check the daemon's limits on open files and memory, or remove --peer-keepalive."
  throw new FlanneletteError('host-command', message, { remedy })
}
