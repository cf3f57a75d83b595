// What the node view says of flanneld in place of the conditions that our daemon reports about itself.

import { FlanneletteError } from '../../base/errors.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import type { Finding } from './finding.ts'

/** `lease` and `mac` stop the packets from peers, the others those to peers. */
export type BlockedAt = 'device' | 'route' | 'neighbour' | 'fdb' | 'lease' | 'mac'

export interface FlanneldFinding extends Finding {
  /** The check of `doctor` that reports it. */
  readonly check: 'daemon' | 'store' | 'lease' | 'subnet-file' | 'overlay-device' | 'peer-routes'
  /** Present if it stops packets between this node and that subnet. */
  readonly blocks?: { readonly subnet: string; readonly at: BlockedAt }
}

export interface FlanneldReport {
  readonly program: 'flanneld' | 'k3s'
  readonly subnetFile: string
  readonly cniDirectory: string
  readonly findings: readonly FlanneldFinding[]
  /** The subnets of the peers that are reached without a tunnel. */
  readonly directSubnets: ReadonlySet<string>
}

/** Returns the error of a command that needs the subnet of this node. */
export function notSetUp({ findings }: FlanneldReport): FlanneletteError {
  const { message, remedy } = findings.find(({ check }) => check === 'daemon')!
  return new FlanneletteError('daemon-unreachable', message, { remedy: remedy ?? '' })
}

/** Returns the findings that stop packets between this node and an address in the subnet of a peer. */
export function findingsThatBlock(report: FlanneldReport | undefined, address: string): FlanneldFinding[] {
  if (report === undefined) return []
  const found = report.findings.filter(({ blocks }) => blocks !== undefined && covers(blocks.subnet, address))
  const isDirect = found.length > 0 && [...report.directSubnets].some((subnet) => covers(subnet, address))
  return isDirect ? found.filter(({ blocks }) => blocks?.at === 'lease') : found
}
