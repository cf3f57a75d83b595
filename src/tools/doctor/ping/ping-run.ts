// What the steps of one run of `ping` share. `doctor` makes such a run for each peer.

import type { Remedy } from '../../../base/remedy.ts'
import type { EchoResult } from '../../../host/echo.ts'
import type { Path } from '../../node/path.ts'
import type { PeerForwarding } from './forwarding.ts'
import type { Ask, Probes, UnderlayResponse } from './network.ts'
import type { PodSourceProbe } from './pod-source.ts'
import type { LargestPacket } from './sizes.ts'
import type { PacketLoss, StepVerdict } from './step-verdict.ts'

/** What the probes into the subnet of a peer have found. */
export interface PodSide {
  readonly path: Path
  readonly outcome: StepVerdict
  /** `null` for a tunnel, and on a host without pods. */
  readonly source: PodSourceProbe | null
  /** `null` if no bridge of the peer has responded. */
  readonly forwarding: PeerForwarding | null
}

/** State shared by the steps of one run: each host and each VTEP is probed once. */
export interface PingRun {
  readonly paths: readonly Path[]
  readonly probes: Probes
  readonly signal?: AbortSignal | undefined
  /** True if the run leaves out probes that are slow on a healthy path. */
  readonly isBrief: boolean
  /** How to start the daemon, if it has ended and its userspace dataplane with it; else `null`. */
  readonly startRemedy: Remedy | null
  /** Sends a series of echo requests; a series without any response is repeated. */
  readonly ask: Ask
  readonly host: (path: Path) => Promise<UnderlayResponse>
  /** Verdict on the response of the peer's host on the underlay, if nothing else is known. */
  readonly underlay: (path: Path) => Promise<StepVerdict>
  /** Answer of the peer's VTEP through the tunnel; along a direct route, that of its host. */
  readonly vtep: (path: Path) => Promise<EchoResult>
  /** Resolves with `null` if the path loses no probe, or all. */
  readonly loss: (path: Path) => Promise<PacketLoss | null>
  /** Measures up to the MTU of the tunnel, or of the link along a direct route; `null` if that is not possible. */
  readonly sizes: (path: Path) => Promise<LargestPacket | null>
  readonly podSide: (path: Path) => Promise<PodSide>
}

/** Sends one request with a short wait, unless the call says otherwise. */
export function askOnce({ probes, signal }: PingRun): Ask {
  return (address, more) => probes.echo(address, { count: 1, waitMs: 250, ...more, signal })
}
