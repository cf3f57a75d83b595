// Warnings about the addresses of a Kubernetes Node that a start does not use.
import { expect, test } from 'vitest'
import { parseIpAddress, parseIpPrefix } from '../../../../dataplane/index.ts'
import { passedOverAddresses } from '../../../../src/daemon/node/passed-over-addresses.ts'

type Given = Partial<Record<'local' | 'published' | 'internal' | 'flagged', string[]>> & { byFlag?: true; dual?: true }

/** The underlay has 192.0.2.1, and the network only IPv4. */
function warningsOf({ local, published, internal, flagged, byFlag, dual }: Given): string[] {
  const parsed = (texts: string[] = []) => texts.map((text) => parseIpAddress(text)!)
  const assignment = {
    nodeName: 'node1',
    subnets: [parseIpPrefix('10.244.1.0/24')!, ...(dual ? [parseIpPrefix('fd00:1::/64')!] : [])] as const,
    addresses: { local: parsed(local), published: parsed(published) },
    internalAddresses: parsed(internal),
  }
  return passedOverAddresses(assignment, {
    underlay: { addresses: [parseIpAddress('192.0.2.1')!], isChosenByOperator: byFlag === true },
    flagged: parsed(flagged),
    networks: { network: { address: 0x0af40000, length: 16 }, ipv6Network: null },
  })
}

test.each<[Given, RegExp]>([
  [{ internal: ['198.51.100.1'] }, /192.0.2.1, not to the InternalIP 198.51.100.1 .* node-public-ip=198.51.100.1$/],
  [{ local: ['192.0.2.9'], flagged: ['192.0.2.1'] }, /node-public-ip 192.0.2.9 has no effect: --public-ip overrides/],
  [{ published: ['203.0.113.1'], flagged: ['192.0.2.1'] }, /public-ip-overwrite overrides --public-ip$/],
  [{ local: ['fd00::1'] }, /node-public-ipv6 fd00::1 has no effect/],
  [{ published: ['fd00::1'] }, /public-ipv6-overwrite fd00::1 has no effect/],
  [{ dual: true }, /podCIDR fd00:1::\/64 has no effect/],
])('%j gets one warning', (given, warning) => {
  expect(warningsOf(given)).toEqual([expect.stringMatching(warning)])
})

test.each<Given>([
  { internal: ['198.51.100.1', '192.0.2.1', 'fd00::1'] },
  { internal: ['198.51.100.1'], byFlag: true },
  { internal: ['198.51.100.1'], local: ['192.0.2.1'], flagged: ['192.0.2.1'] },
  { internal: ['198.51.100.1'], published: ['203.0.113.1'] },
])('%j gets none', (given) => {
  expect(warningsOf(given)).toEqual([])
})
