// The table of kinds knows every header that a dissection can name.
import { expect, test } from 'vitest'
import { dissectFrame } from '../../../../src/tools/capture/dissect/dissect.ts'
import { isOfKind } from '../../../../src/tools/capture/dissect/frame.ts'
import { IPV6, ipv6Packet } from '../../../support/engine/packets.ts'

test('every IP protocol number leads to headers that are known to lie in an IP packet', () => {
  const headers = Array.from({ length: 256 }, (_, protocol) => ipv6Packet(protocol, new Uint8Array(24), IPV6)).flatMap(
    (bytes) => dissectFrame({ bytes, first: 'ipv6' }),
  )
  const unknown = headers.filter(
    (header) => !isOfKind(header, 'ip', 'ip-extension', 'icmp', 'transport', 'tunnel', 'rest'),
  )
  expect(unknown).toEqual([])
  expect(headers.map(({ layer }) => layer)).toEqual(expect.arrayContaining(['AH', 'IPv6 fragment', 'TCP', 'GRE']))
})

test.each([
  ['sll', 'capture'],
  ['sll2', 'capture'],
  ['nflog', 'capture'],
  ['virtio-net', 'tun'],
  ['vlan', 'link'],
  ['mpls', 'link'],
  ['nsh', 'link'],
  ['geneve', 'vtep'],
  ['vxlan-gpe', 'vtep'],
] as const)('the kind of %s gives it the writer %s', (first, writer) => {
  expect(dissectFrame({ bytes: new Uint8Array(40), first })[0]!.writer).toBe(writer)
})
