// Which packets the relay carries.
import { expect, test } from 'vitest'
import { parsePrefix } from '../../../../dataplane/wire/prefix.ts'
import { refusalOf, sourceRangeOf } from '../../../../src/multicast/relay/filter.ts'
import { groupPacket } from '../../../support/multicast/group-packet.ts'

const SOURCES = sourceRangeOf(parsePrefix('192.168.7.0/24')!)

test.for([
  ['UDP to a group with TTL 1', {}, null],
  ['a link-local group', { group: '224.0.0.251', ttl: 255 }, null],
  ['the last group', { group: '239.255.255.255' }, null],
  ['a later fragment', { fragmentOffset: 100 }, null],
  ['a packet with padding', { totalLength: 28 }, null],
  ['the group of all hosts', { group: '224.0.0.1' }, 'not-a-carried-group'],
  ['the last unicast address', { group: '223.255.255.255' }, 'not-a-carried-group'],
  ['a reserved address', { group: '240.0.0.0' }, 'not-a-carried-group'],
  ['broadcast', { group: '255.255.255.255' }, 'not-a-carried-group'],
  ['TTL 0', { ttl: 0 }, 'ttl-zero'],
  ['IGMP', { protocol: 2 }, 'igmp'],
  ['ICMP', { protocol: 1 }, 'not-udp'],
  ['a source below the subnet', { source: '192.168.6.255' }, 'foreign-source'],
  ['a source above the subnet', { source: '192.168.8.0' }, 'foreign-source'],
  ['IGMP of another subnet', { source: '192.168.8.2', protocol: 2 }, 'foreign-source'],
  ['IPv6', { version: 6 }, 'malformed'],
  ['a header of 16 bytes', { headerWords: 4 }, 'malformed'],
  ['a header that is longer than the packet', { headerWords: 15 }, 'malformed'],
  ['a total length past the end', { totalLength: 41 }, 'malformed'],
] as const)('%s', ([, fields, refusal]) => {
  const packet = groupPacket({ source: '192.168.7.2', ...fields })
  expect(refusalOf(new DataView(packet.buffer), 0, packet.length, SOURCES)).toBe(refusal)
})

test('every truncation is malformed, and is not read past its end', () => {
  const packet = groupPacket({ source: '192.168.7.2' })
  for (let length = 0; length < packet.length; length++) {
    expect(refusalOf(new DataView(packet.buffer, 0, length), 0, length, SOURCES)).toBe('malformed')
  }
})
