// Link headers that occur in captures only: the VLAN tag, and the headers that libpcap writes for `tcpdump -i any`.
import type { Field } from './field.ts'

const ETHERTYPE = { name: 'etherType', bits: 16, show: 'hex', about: 'what follows, as in Ethernet' } as const
const PACKET_TYPE = {
  name: 'packetType',
  about: '0 to this host, 1 broadcast, 2 multicast, 3 to another host, 4 sent',
} as const
const DEVICE_TYPE = { name: 'deviceType', bits: 16, about: '1 Ethernet, 772 loopback, 65534 TUN' } as const
const ADDRESS_LENGTH = {
  name: 'addressLength',
  about: 'valid bytes of the source: 6 for Ethernet, 0 for a TUN',
} as const
const SOURCE = { name: 'source', bits: 48, show: 'mac', about: 'link address of the sender' } as const
const UNUSED = { name: 'unused', bits: 16, show: 'hex', about: 'room for longer addresses' } as const

export const ETHERTYPE_VLAN = 0x8100
/** The outer of two tags (IEEE 802.1ad). */
export const ETHERTYPE_SERVICE_VLAN = 0x88a8

/** IEEE 802.1Q, behind the EtherType that announces it. */
export const VLAN_FIELDS = [
  { name: 'priority', bit: 0, bits: 3, about: 'class of service' },
  { name: 'dropEligible', bit: 3, bits: 1, about: '1 if a congested switch drops this frame first' },
  { name: 'id', bit: 4, bits: 12, about: 'which VLAN the frame belongs to' },
  { ...ETHERTYPE, bit: 16 },
] as const satisfies readonly Field[]

/** LINKTYPE_LINUX_SLL. */
export const SLL_FIELDS = [
  { ...PACKET_TYPE, bit: 0, bits: 16 },
  { ...DEVICE_TYPE, bit: 16 },
  { ...ADDRESS_LENGTH, bit: 32, bits: 16 },
  { ...SOURCE, bit: 48 },
  { ...UNUSED, bit: 96 },
  { ...ETHERTYPE, bit: 112 },
] as const satisfies readonly Field[]

/** LINKTYPE_LINUX_SLL2. */
export const SLL2_FIELDS = [
  { ...ETHERTYPE, bit: 0 },
  { name: 'reserved', bit: 16, bits: 16, show: 'hex', about: 'zero' },
  { name: 'interfaceIndex', bit: 32, bits: 32, about: 'the number that `ip link` prints before the name' },
  { ...DEVICE_TYPE, bit: 64 },
  { ...PACKET_TYPE, bit: 80, bits: 8 },
  { ...ADDRESS_LENGTH, bit: 88, bits: 8 },
  { ...SOURCE, bit: 96 },
  { ...UNUSED, bit: 144 },
] as const satisfies readonly Field[]
