// Records why the forwarding table changed, in bounded memory, for `flannelette history` and `why`.
import { formatAddress, formatMac } from '../../../dataplane/index.ts'
import type { History, PeerChange } from '../api/history.ts'
import { type LeaseDiff, leaseFor } from './diff.ts'
import { identityInWords, type Lease, sameSubnet, subnetTexts } from './lease.ts'
import type { LeftOutPeer } from './peer-selection.ts'

const MAX_GENERATIONS = 256
const MAX_CHANGES = 32
/** etcd reports the time to live in whole seconds, so a lease may end before its computed expiry; milliseconds. */
const EXPIRY_SLACK_MS = 2000

interface Replacement {
  readonly generation: number
  readonly wallMs: number
  readonly cause: string
  /** The peers of the previous table, in address order. */
  readonly before: readonly Lease[]
  readonly diff: LeaseDiff
  readonly leftOut: readonly LeftOutPeer[]
}

export class TableHistory {
  #history: History = { generations: [], forgotten: 0 }

  get current(): History {
    return this.#history
  }

  add(replacement: Replacement): void {
    const { generation, wallMs, cause, before, diff } = replacement
    const listed = (kind: PeerChange['kind'], detailOf: (lease: Lease) => string) =>
      diff[kind].slice(0, MAX_CHANGES).map((lease): PeerChange => {
        const publicIp = identityInWords(lease.attributes)
        return { kind, subnets: subnetTexts(lease), publicIp, detail: detailOf(lease) }
      })
    // Removals come first: they explain outages.
    const changes = [
      ...listed('removed', (lease) => whyRemoved(lease, replacement)),
      ...listed('updated', (lease) => differences(leaseFor(before, lease)!, lease)),
      ...listed('added', (lease) => macsOf(lease) && `VTEP MAC ${macsOf(lease)}`),
    ].slice(0, MAX_CHANGES)
    const moreChanges = diff.removed.length + diff.updated.length + diff.added.length - changes.length
    const peers = before.length + diff.added.length - diff.removed.length
    const time = new Date(wallMs).toISOString()
    const generations = [...this.#history.generations, { generation, time, cause, peers, changes, moreChanges }]
    const excess = Math.max(0, generations.length - MAX_GENERATIONS)
    this.#history = { generations: generations.slice(excess), forgotten: this.#history.forgotten + excess }
  }
}

/** No store says why a lease is gone: an expiry is inferred from its time. */
function whyRemoved(lease: Lease, { leftOut, wallMs }: Replacement): string {
  const unusable = leftOut.find((peer) => sameSubnet(peer.lease, lease))
  if (unusable !== undefined) return `its lease is left out (${unusable.reason})`
  const hasExpired = lease.expiresAtMs !== null && lease.expiresAtMs <= wallMs + EXPIRY_SLACK_MS
  return hasExpired ? 'its lease expired' : 'its lease was deleted or ended early'
}

function macsOf({ tunnels }: Lease): string {
  return [...new Set(tunnels.flatMap(({ vtepMac }) => vtepMac ?? []))].map(formatMac).join(', ')
}

function addressesOf({ tunnels }: Lease): string {
  const addresses = tunnels.flatMap(({ publicAddress }) => publicAddress ?? [])
  return addresses.map(formatAddress).join(', ')
}

function differences(before: Lease, after: Lease): string {
  const values = { address: addressesOf, 'VTEP MAC': macsOf, subnets: (lease: Lease) => subnetTexts(lease).join(', ') }
  const changed = Object.entries(values).filter(([, read]) => read(before) !== read(after))
  return changed.map(([name, read]) => `${name} ${read(before)} → ${read(after)}`).join('; ') || 'backend data changed'
}
