// The plain UDP encapsulation: no tunnel header; any payload that is not empty is accepted.
import { describe, expect, it } from 'vitest'
import { IPV4_OVERHEAD_BYTES } from '../../../dataplane/encap/overhead.ts'
import { UdpEncapsulation } from '../../../dataplane/encap/udp.ts'
import { icmpEcho, viewOf } from '../../support/engine/packets.ts'

describe('plain UDP', () => {
  const encapsulation = new UdpEncapsulation()

  it('adds IP and UDP headers of 28 bytes, and none inside them', () => {
    expect(IPV4_OVERHEAD_BYTES.udp).toBe(28)
    expect(encapsulation.headerBytes).toBe(0)
  })

  it('accepts any payload that is not empty', () => {
    const packet = icmpEcho()
    expect(encapsulation.check(viewOf(packet), 0, packet.length)).toBeNull()
    expect(encapsulation.check(viewOf(packet), 0, 1)).toBeNull()
    expect(encapsulation.check(viewOf(packet), 0, 0)).toBe('truncated')
  })
})
