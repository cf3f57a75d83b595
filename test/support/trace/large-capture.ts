// Writes and reads a large capture of a TCP transfer, and checks that memory does not grow with it.

import { appendFileSync, createReadStream, statSync } from 'node:fs'
import { expect } from 'vitest'
import { PcapngWriter } from '../../../src/tools/trace/wireshark/pcapng-writer.ts'
import { countingBytes, superFromTun, tcpPacket } from '../engine/packets.ts'
import { collectGarbage } from '../host/collect-garbage.ts'
import { captureFile, toolLines } from './capture-tools.ts'
import { readCapture } from './single-packets.ts'
import { NAMES, tracedPair } from './traced-pair.ts'

const MIB = 1024 * 1024
const SEGMENTS = 45

/** `usedBytes` measures the memory of this process. */
export async function expectLargeCapture(mebibytes: number, usedBytes: () => number): Promise<void> {
  const liveMib = () => {
    collectGarbage()
    return usedBytes() / MIB
  }
  const { a, b, onA, onB, journeys } = tracedPair()
  a.sendFromTun(superFromTun(tcpPacket({ payload: countingBytes(1400 * SEGMENTS), checksum: 'partial' }), 1400))
  b.receive()
  const [journey] = journeys()
  const writer = new PcapngWriter([onA.node, onB.node], NAMES)
  const file = captureFile(writer.start())
  const before = liveMib()
  let records = 0
  // Each byte of the payload is at four capture points.
  for (let bytes = 0; bytes < mebibytes * MIB; bytes += 4 * 1400 * SEGMENTS) {
    appendFileSync(file, writer.add(journey!))
    records += 1 + 3 * SEGMENTS
  }
  expect(liveMib() - before).toBeLessThan(40)
  appendFileSync(file, writer.end(0))
  expect(statSync(file).size).toBeGreaterThan(mebibytes * MIB)

  let readerMib = Number.NaN
  for await (const { number } of readCapture(createReadStream(file), file)) {
    if (number === records) readerMib = liveMib() - before
  }
  expect(readerMib).toBeLessThan(40)
  expect(toolLines(['tcpdump', '--count', '-r', file])).toEqual([`${records} packets`])
  const tshark = ['tshark', '-n', '-r', file, '-d', 'udp.port==8472,vxlan', '--disable-protocol', 'tcp']
  expect(toolLines([...tshark, '-Y', `_ws.malformed || frame.number >= ${records}`])).toHaveLength(1)
}
