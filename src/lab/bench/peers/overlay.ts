// What the benchmark must know of another userspace overlay to run it on the two hosts of a lab.
import type { Lab } from '../../lab.ts'
import type { LabHost } from '../../lab-state.ts'

export interface PeerSite extends LabHost {
  /** 1 or 2. */
  readonly number: number
  readonly other: LabHost
  /** Returns the path of a file that is removed with the lab. */
  file(name: string): string
  /** Runs a program on this host until it succeeds. */
  retry(argv: readonly string[]): Promise<void>
}

export interface PeerOverlay {
  readonly about: string
  /** The program that forwards, unless the operator names another. */
  readonly program: string
  /** Programs besides the overlay itself. */
  readonly needs: readonly string[]
  device(site: PeerSite, lab: Lab): string
  /** Variables for the program, as `NAME=VALUE`. */
  environment?(site: PeerSite): string[]
  /** Runs for host1, then for host2, and returns the arguments of the program. */
  prepare(site: PeerSite, lab: Lab): Promise<string[]>
  /** Runs when the device exists. */
  configure?(site: PeerSite, device: string): Promise<void>
}

/** UDP port of the overlays that have no usual one. */
export const PEER_PORT = 4242
/** What wg-quick subtracts from the MTU; it is enough for Nebula as well. */
export const ENCRYPTION_OVERHEAD_BYTES = 80

/** `10.245.0.1` for host1: the address of a host inside an overlay that needs one. */
export function transitAddress(number: number): string {
  return `10.245.0.${number}`
}
