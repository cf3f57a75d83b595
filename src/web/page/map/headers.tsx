// The headers of the packet at a stop, with their addresses. What the stop added or changed stands out.
import { useMemo } from 'preact/hooks'
import type { StopHeader } from '../../../tools/why/way/stop.ts'
import type { Network } from '../../way/network.ts'
import { useTexts } from '../language.tsx'
import { compareHeaders, hasNewMacs, LAYER_NAMES, type ShownHeader, ttlChange } from './header-changes.ts'

interface HeadersProps {
  readonly network: Network
  readonly headers: readonly StopHeader[]
  readonly earlier: readonly StopHeader[] | undefined
}

export function Headers({ network, headers, earlier }: HeadersProps) {
  const { packet } = useTexts().map
  const nameOf = useHeaderName()
  const owners = useMemo(() => ownersOf(network), [network])
  return (
    <section class="map-headers" aria-label={packet.label}>
      <h4>
        {packet.label} <span class="dim">{packet.size(headers.reduce((sum, { bytes }) => sum + bytes, 0))}</span>
      </h4>
      <ol>
        {compareHeaders(headers, earlier).present.map((shown) => (
          <li key={shown.key} data-tone={shown.tone} data-layer={shown.header.layer} data-added={shown.isAdded}>
            <b>
              {nameOf(shown)} <small>{shown.header.bytes} B</small>
            </b>
            <Fields shown={shown} owners={owners} />
          </li>
        ))}
      </ol>
    </section>
  )
}

/** Returns the function that names a header: `outer IP`, `inner Ethernet`, `ICMP`. */
export function useHeaderName(): (shown: ShownHeader) => string {
  const { packet } = useTexts().map
  return ({ header: { layer, part }, tone }) => {
    if (layer === 'data' || layer === 'encrypted') return packet[layer]
    if (tone === 'outer' && layer !== 'udp') return packet.outer(LAYER_NAMES[layer])
    return layer === 'ethernet' && part === 'tunnel' ? packet.inner(LAYER_NAMES[layer]) : LAYER_NAMES[layer]
  }
}

function Fields({ shown, owners }: { shown: ShownHeader; owners: ReadonlyMap<string, string> }) {
  const { packet } = useTexts().map
  const { header } = shown
  const Value = hasNewMacs(shown) ? 'mark' : 'span'
  const end = (label: string, value: string | number | null) => (
    <div>
      <small>
        {label} {owners.get(`${value}`)}
      </small>
      <Value class="mono">{value ?? packet.unknown}</Value>
    </div>
  )
  const ttl = ttlChange(shown)
  return (
    <div class="map-fields">
      {'source' in header && end(packet.from, header.source)}
      {'source' in header && end(packet.to, header.destination)}
      {'sourcePort' in header && end(packet.fromPort, header.sourcePort)}
      {'sourcePort' in header && end(packet.toPort, header.destinationPort)}
      {'vni' in header && end('VNI', header.vni)}
      {'ttl' in header && (
        <div class="map-ttl">
          <small>TTL</small>
          {ttl ? <mark class="mono">{ttl.join('→')}</mark> : <span class="mono">{header.ttl ?? packet.unknown}</span>}
        </div>
      )}
    </div>
  )
}

/** Returns who has each MAC and address: `pod1.1`, `host1 cni0`. */
function ownersOf({ hosts, router }: Network): Map<string, string> {
  const owners = new Map<string, string>()
  const pods = hosts.flatMap((host) => host.pods)
  for (const stack of [...hosts, ...(router ? [router] : []), ...pods]) {
    for (const { name, role, mac, tunnel, addresses } of stack.devices) {
      const isPlain = stack === router || pods.some((pod) => pod === stack)
      // A bridge may have the MAC of one of its ports.
      if (role === 'veth') continue
      for (const own of [mac, tunnel?.mac]) if (own) owners.set(own, isPlain ? stack.name : `${stack.name} ${name}`)
      for (const address of addresses) owners.set(address.split('/')[0]!, stack.name)
    }
  }
  return owners
}
