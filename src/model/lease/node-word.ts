// The words by which an operator names a node on the command line.
import { formatAddress, formatPrefix, type Prefix, parseIpAddress, parseIpPrefix } from '../../../dataplane/index.ts'

/** Parses subnets that are joined by commas. Host bits are dropped, because subnet.env has them. */
export function parseSubnetList(text: string): Prefix[] | null {
  const subnets = text.split(',').map((part) => parseIpPrefix(part.trim()))
  return subnets.every((subnet) => subnet !== null) ? subnets : null
}

/** Returns a name, an address or subnets in the form in which they are compared. */
export function canonicalNodeWord(word: string): string {
  const address = parseIpAddress(word)
  if (address !== null) return formatAddress(address)
  return parseSubnetList(word)?.map(formatPrefix).join() ?? word.toLowerCase()
}
