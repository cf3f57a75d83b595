// The name of a header, and the fields that its envelope shows.
import type { HopHeader } from '../../../why/hops/hop.ts'
import type { IpFlags } from '../../path/trip.ts'
import type { Texts } from '../../texts/languages.ts'

export interface EnvelopeField {
  readonly name: keyof Texts['picture']['fields']
  /** `null` if it is not known. */
  readonly value: string | number | null
  /** The device that has this address. */
  readonly owner?: string | undefined
  readonly isChanged?: boolean
}

export interface EnvelopeFace {
  readonly header: HopHeader
  readonly title: string
  readonly note?: string
  readonly fields: readonly EnvelopeField[]
}

const LAYER_NAMES: Readonly<Record<Exclude<HopHeader['layer'], 'data' | 'encrypted'>, string>> = {
  ethernet: 'Ethernet',
  ipv4: 'IP',
  ipv6: 'IPv6',
  udp: 'UDP',
  tcp: 'TCP',
  icmp: 'ICMP',
  vxlan: 'VXLAN',
  wireguard: 'WireGuard',
}

/** Returns `outer IP`, `inner Ethernet`, `ICMP`, … */
export function envelopeTitle({ layer, part }: HopHeader, { picture: { headers } }: Texts): string {
  if (layer === 'data' || layer === 'encrypted') return headers[layer]
  const name = LAYER_NAMES[layer]
  if (part !== 'tunnel') return name
  if (layer === 'ipv4' || layer === 'ipv6') return headers.outer(name)
  return layer === 'ethernet' ? headers.inner(name) : name
}

/** `flags` are those of the pod's packet. */
export function envelopeFields(header: HopHeader, flags: IpFlags | undefined): EnvelopeField[] {
  switch (header.layer) {
    case 'ipv4':
    case 'ipv6': {
      const isOuter = header.part === 'tunnel'
      return [
        ...(header.layer === 'ipv4' && !isOuter && flags !== undefined ? flagFields(flags) : []),
        { name: 'ttl', value: header.ttl },
        { name: isOuter ? 'outerSource' : 'source', value: header.source },
        { name: isOuter ? 'outerDestination' : 'destination', value: header.destination },
      ]
    }
    case 'ethernet':
      return [
        { name: 'sourceMac', value: header.source },
        { name: 'destinationMac', value: header.destination },
      ]
    case 'udp':
    case 'tcp':
      return [
        { name: 'sourcePort', value: header.sourcePort },
        { name: 'port', value: header.destinationPort },
      ]
    case 'vxlan':
      return [{ name: 'vni', value: header.vni }]
    default:
      return []
  }
}

function flagFields({ dontFragment, moreFragments }: IpFlags): EnvelopeField[] {
  const df: EnvelopeField = { name: 'dontFragment', value: Number(dontFragment) }
  return moreFragments ? [df, { name: 'moreFragments', value: 1 }] : [df]
}
