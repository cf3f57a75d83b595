// An IP packet of 40 bytes from a pod to a group.
import { parseIpv4 } from '../../../dataplane/wire/address.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'

type Fields = Partial<Omit<ipv4.Ipv4Header, 'source'>> & { readonly source: string; readonly group?: string }

export function groupPacket({ source, group = '239.255.0.1', ...fields }: Fields): Uint8Array {
  const packet = new Uint8Array(40)
  const unset = { dscp: 0, ecn: 0, identification: 0, flags: 0, fragmentOffset: 0, checksum: 0 }
  const usual = { version: 4, headerWords: 5, totalLength: 40, ttl: 1, protocol: 17, options: new Uint8Array() }
  ipv4.emit({ ...unset, ...usual, ...fields, source: parseIpv4(source)!, destination: parseIpv4(group)! }, packet, 0)
  return packet
}
