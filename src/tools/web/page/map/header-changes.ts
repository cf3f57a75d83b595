// What a hop did to the headers of a packet. Headers are added and removed in front, so they are compared from the end.
import type { HopHeader } from '../../../why/hops/hop.ts'

export interface ShownHeader {
  readonly header: HopHeader
  /** Stays the same from stop to stop. */
  readonly key: string
  readonly isAdded: boolean
  /** The same header one hop earlier. */
  readonly before: HopHeader | undefined
}

/** Without `earlier`, nothing counts as added or removed. */
export function compareHeaders(headers: readonly HopHeader[], earlier: readonly HopHeader[] = headers) {
  return { present: against(headers, earlier), removed: against(earlier, headers).filter(({ isAdded }) => isAdded) }
}

function against(headers: readonly HopHeader[], others: readonly HopHeader[]): ShownHeader[] {
  return headers.map((header, index) => {
    const depth = headers.length - index
    const twin = others[others.length - depth]
    const before = twin?.layer === header.layer ? twin : undefined
    return { header, key: `${depth} ${header.layer}`, isAdded: !before, before }
  })
}

/** Returns the TTL before and after the hop, if the hop changed it. */
export function ttlChange({ header, before }: ShownHeader): readonly [number, number] | null {
  const [from, to] = [before, header].map((one) => (one && 'ttl' in one ? one.ttl : null))
  return from != null && to != null && from !== to ? [from, to] : null
}

/** True for an Ethernet header that the hop wrote, whether in place of another one or not. */
export function hasNewMacs({ header, before }: ShownHeader): boolean {
  if (header.layer !== 'ethernet') return false
  return before?.layer !== 'ethernet' || before.source !== header.source || before.destination !== header.destination
}
