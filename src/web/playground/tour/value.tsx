// An address in a picture of the tour. The four values that lead to host2 have a colour each, wherever they stand.
import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import { peerRoute, type Trial } from './build.ts'

type Hues = ReadonlyMap<string, 'subnet' | 'hop' | 'mac' | 'host'>

export const ValueHues = createContext<Hues>(new Map())

/** No value has a colour until there is a tunnel. */
export function huesIn({ build, hosts, leases }: Trial): Hues {
  if (build.tunnel === 'none') return new Map()
  const { subnet, mac, publicIp } = leases[1]!
  return new Map([
    [subnet, 'subnet'],
    [peerRoute(hosts[0]!)!.via!, 'hop'],
    [mac, 'mac'],
    [publicIp, 'host'],
  ] as const)
}

export function Value({ text }: { text: string }) {
  return (
    <code class="tour-value" data-hue={useContext(ValueHues).get(text)}>
      {text}
    </code>
  )
}

/** A row of a table: what is looked up, and what is found. */
export function Mapping({ from, to }: { from: string; to: string }) {
  return (
    <span class="tour-mapping">
      <Value text={from} />{' '}
      <span>
        → <Value text={to} />
      </span>
    </span>
  )
}
