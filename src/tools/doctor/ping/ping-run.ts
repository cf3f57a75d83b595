// What the steps of one run of `ping` share.

import type { EchoResult } from '../../../host/echo.ts'
import type { Path } from '../path.ts'
import type { Outcome, PacketLoss } from './outcome.ts'
import type { Ask, Probes } from './probes.ts'

/** State shared by the steps of one run: each host and each VTEP is probed once. */
export interface PingRun {
  readonly paths: readonly Path[]
  readonly probes: Probes
  readonly signal?: AbortSignal | undefined
  /** How to start the daemon, if it has ended and its userspace dataplane with it; else `null`. */
  readonly startCommand: string | null
  /** Sends a series of echo requests; a series without any answer is repeated. */
  readonly ask: Ask
  /** Verdict on the answer of the peer's host on the underlay, if nothing else is known. */
  readonly underlay: (path: Path) => Promise<Outcome>
  /** Answer of the peer's VTEP through the tunnel. */
  readonly vtep: (path: Path) => Promise<EchoResult>
  /** Resolves with `null` if the path loses no probe, or all. */
  readonly loss: (path: Path) => Promise<PacketLoss | null>
}

/** Sends one request with a short wait, unless the call says otherwise. */
export function askOnce({ probes, signal }: PingRun): Ask {
  return (address, more) => probes.echo(address, { count: 1, waitMs: 250, ...more, signal })
}
