// Questions about the interfaces of a host that has been read.
import type { AddressInfo, LinkInfo, NeighborInfo } from './ip.ts'
import { covers } from './routes/policy-rules.ts'

interface WithLinks {
  readonly links: readonly LinkInfo[]
}

/** flannel and flannelette give all their tunnel devices a name that starts with `flannel`. */
export function isFlannelDevice(name: string): boolean {
  return name.startsWith('flannel')
}

export function linkNamed({ links }: WithLinks, name: string | undefined): LinkInfo | undefined {
  return links.find(({ ifname }) => ifname === name)
}

export function linkWithAddress({ links }: WithLinks, address: string): LinkInfo | undefined {
  return links.find(({ addr_info }) => addr_info?.some(({ local }) => local === address))
}

export function globalAddresses(link: LinkInfo | undefined): AddressInfo[] {
  return link?.addr_info?.filter(({ scope }) => scope === 'global') ?? []
}

/** Returns the interface on whose link the address lies. */
export function linkAround({ links }: WithLinks, address: string): LinkInfo | undefined {
  return links.find((link) =>
    globalAddresses(link).some(({ local, prefixlen }) => covers(`${local}/${prefixlen}`, address)),
  )
}

export function neighbourEntry(
  { neighbours }: { readonly neighbours: readonly (NeighborInfo & { readonly dev: string })[] },
  device: string,
  address: string,
): NeighborInfo | undefined {
  return neighbours.find(({ dev, dst }) => dev === device && dst === address)
}
