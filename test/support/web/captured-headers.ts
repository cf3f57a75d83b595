// Reads the headers of a frame that tcpdump has captured. Uses no code of the product, so that it can judge the stops.

type Fields = Readonly<Record<string, string | number>>

const UDP_TUNNELS: Readonly<Record<number, (payload: Buffer) => Fields[]>> = {
  8472: (payload) => [{ layer: 'vxlan', bytes: 8, vni: payload.readUIntBE(4, 3) }, ...ethernet(payload.subarray(8))],
  8285: ip,
  51820: wireguard,
  51821: wireguard,
}

/** A device without a MAC has frames without Ethernet headers. */
export function capturedHeaders(frame: Uint8Array, hasEthernet: boolean): Fields[] {
  return (hasEthernet ? ethernet : ip)(Buffer.from(frame))
}

function ethernet(frame: Buffer): Fields[] {
  const mac = (at: number) => frame.toString('hex', at, at + 6).replace(/(..)(?!$)/g, '$1:')
  return [{ layer: 'ethernet', bytes: 14, destination: mac(0), source: mac(6) }, ...ip(frame.subarray(14))]
}

function ip(packet: Buffer): Fields[] {
  if (packet[0]! >> 4 === 4) {
    const address = (at: number) => packet.subarray(at, at + 4).join('.')
    const header = { layer: 'ipv4', bytes: 20, ttl: packet[8]!, source: address(12), destination: address(16) }
    return [header, ...transport(packet[9]!, packet.subarray(20))]
  }
  const groups = (at: number) => packet.toString('hex', at, at + 16).replace(/(....)(?!$)/g, '$1:')
  const address = (at: number) => new URL(`http://[${groups(at)}]`).hostname.slice(1, -1)
  const header = { layer: 'ipv6', bytes: 40, ttl: packet[7]!, source: address(8), destination: address(24) }
  return [header, ...transport(packet[6]!, packet.subarray(40))]
}

function transport(protocol: number, body: Buffer): Fields[] {
  if (protocol === 4) return ip(body)
  if (protocol !== 17) {
    return [
      { layer: 'icmp', bytes: 8 },
      { layer: 'data', bytes: body.length - 8 },
    ]
  }
  const header = { layer: 'udp', bytes: 8, sourcePort: body.readUInt16BE(0), destinationPort: body.readUInt16BE(2) }
  return [header, ...UDP_TUNNELS[header.destinationPort]!(body.subarray(8))]
}

function wireguard(message: Buffer): Fields[] {
  return [
    { layer: 'wireguard', bytes: 16 },
    { layer: 'encrypted', bytes: message.length - 16 },
  ]
}
