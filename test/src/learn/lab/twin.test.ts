// The comparison of two frames.
import { expect, test } from 'vitest'
import { samplePacket } from '../../../../dataplane/internal.ts'
import { compareTwins } from '../../../../src/learn/lab/twin.ts'

const UDP = { source: 1, destination: 2, protocol: 'udp', isReply: false, sizeBytes: 60, mayFragment: true } as const
const kernel = samplePacket({ ...UDP, sourcePort: 1, destinationPort: 9 })
const compared = (userspace: Uint8Array) => compareTwins({ kernel, userspace }).map((one) => `${one.kind} ${one.field}`)

test('another source port is allowed, with the checksum that follows from it', () => {
  const other = samplePacket({ ...UDP, sourcePort: 2, destinationPort: 9 })
  expect(compared(other)).toEqual(['allowed outer UDP sourcePort', 'derived outer UDP checksum'])
})

test('a change of any other byte, or of the length, is unexpected', () => {
  for (const at of [...kernel.keys()].filter((one) => ![4, 5, 20, 21].includes(one))) {
    expect(compared(kernel.with(at, kernel[at]! ^ 1)).join(), `byte ${at}`).toContain('unexpected')
  }
  for (const other of [kernel.subarray(0, -1), Uint8Array.of(...kernel, 0)]) {
    expect(compared(other).join()).toContain('unexpected')
  }
})

test('over IPv6 the flow label may differ, but not the traffic class in the same byte', () => {
  const frame = samplePacket({ ...UDP, source: 1n, destination: 2n, sourcePort: 1, destinationPort: 9 })
  const kinds = (byte: number) =>
    compareTwins({ kernel: frame, userspace: frame.with(1, byte) }).map(({ kind }) => kind)
  expect(kinds(0x01)).toEqual(['allowed'])
  expect(kinds(0x11)).toContain('unexpected')
})
