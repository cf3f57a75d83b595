// The entries of a kernel VTEP for its peers, and those that leases ask for, as lines that can be compared.

import { IP_VERSIONS, type IpFamily } from '../../../src/base/ip-family.ts'
import { bridge, ip } from '../host/own-namespace.ts'

/** What the entries of a peer contain. The gateway of its subnet is the subnet's first address. */
export interface PeerEntry {
  readonly subnet: string
  readonly mac: string
  readonly underlayAddress: string
}

/** A row of `ip -json` or `bridge -json`. */
export interface TableRow {
  readonly dst?: string
  readonly mac?: string
  readonly lladdr?: string
  readonly gateway?: string
  readonly state?: string | readonly string[]
  readonly flags?: readonly string[]
  readonly protocol?: string
  readonly metric?: number
}

/** First address of a subnet in text form. */
export function gatewayOf(subnet: string): string {
  return subnet.split('/')[0]!
}

/** Routes, permanent neighbours and FDB entries on a device, but for those of the kernel itself and the `ignored`. */
export function kernelEntries(
  namespace: string,
  family: IpFamily,
  device: string,
  ignored: (row: TableRow) => boolean = () => false,
) {
  const rows = (text: string) =>
    (JSON.parse(text || '[]') as TableRow[]).filter((row) => row.protocol !== 'kernel' && !ignored(row))
  const shown = (...args: string[]) =>
    rows(ip('-n', namespace, '-json', `-${IP_VERSIONS[family]}`, ...args, 'dev', device))
  const fdb = rows(bridge(namespace, '-json', 'fdb', 'show', 'dev', device)).filter(({ dst }) => dst !== undefined)
  return {
    routes: shown('route', 'show').map(routeLine).sort(),
    neighbours: shown('neigh', 'show', 'nud', 'permanent').map(neighbourLine).sort(),
    fdb: fdb.map(fdbLine).sort(),
  }
}

/** The entries that the dataplane makes for these peers. */
export function expectedEntries(peers: readonly PeerEntry[], family: IpFamily): ReturnType<typeof kernelEntries> {
  const protocol = '142'
  const metric = family === 'ipv6' ? { metric: 1024 } : {}
  return {
    routes: peers
      .map(({ subnet }) =>
        routeLine({ dst: subnet, gateway: gatewayOf(subnet), flags: ['onlink'], protocol, ...metric }),
      )
      .sort(),
    neighbours: peers
      .map(({ subnet, mac }) => neighbourLine({ dst: gatewayOf(subnet), lladdr: mac, state: ['PERMANENT'], protocol }))
      .sort(),
    fdb: peers
      .map(({ mac, underlayAddress }) => fdbLine({ mac, dst: underlayAddress, state: 'permanent', flags: ['self'] }))
      .sort(),
  }
}

const routeLine = ({ dst, gateway, protocol, metric, flags }: TableRow) =>
  `${dst} via ${gateway} proto ${protocol} metric ${metric} ${flags}`
const neighbourLine = ({ dst, lladdr, state, protocol }: TableRow) =>
  `${dst} lladdr ${lladdr} ${state} proto ${protocol}`
const fdbLine = ({ mac, dst, state, flags }: TableRow) => `${mac} dst ${dst} ${state} ${flags}`
