// Several tunnel packets behind one UDP header, as a capture shows them before GSO and after GRO.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { ipv4, udp } from '../../../../../dataplane/headers.ts'
import { viewOf } from '../../../../../src/base/bytes.ts'
import { frameLayout } from '../../../../../src/tools/capture/dissect/dissect.ts'
import { explainPacket } from '../../../../../src/tools/explain/explanation.ts'
import { CaptureAnalysis } from '../../../../../src/tools/explain/verdict/capture-verdict.ts'
import { ROOT } from '../../../../support/rules/source-tree.ts'
import { readPackets } from '../../../../support/trace/single-packets.ts'
import { pcapOf } from '../../../../support/wire/tshark.ts'

function batchOf([first, ...later]: readonly Uint8Array[]): Uint8Array {
  const { at, transportAt } = frameLayout({ bytes: first!, first: 'ethernet' }).packets[0]!
  const bytes = Buffer.concat([first!, ...later.map((frame) => frame.subarray(transportAt + udp.HEADER_LEN))])
  const view = viewOf(bytes)
  ipv4.setTotalLength(view, at, bytes.length - at)
  ipv4.setChecksum(view, at, ipv4.computeChecksum(bytes, at))
  udp.setLength(view, transportAt, bytes.length - transportAt)
  udp.setChecksum(view, transportAt, 0)
  return bytes
}

test('every response in a batch counts', async () => {
  const requests: Uint8Array[] = []
  const replies: Uint8Array[] = []
  for await (const packet of readPackets([readFileSync(`${ROOT}/test/golden/captures/healthy.pcap`)], 'pings')) {
    const { message, tunnel, source } = explainPacket(packet, []).observation ?? {}
    if (message?.kind !== 'echo' || message.bytes !== 64 || !tunnel || source?.host.includes(':')) continue
    const frames = message.isResponse ? replies : requests
    frames.push(packet.frame.bytes)
  }
  expect(replies.length).toBeGreaterThan(1)
  const analysis = new CaptureAnalysis()
  for await (const packet of readPackets([pcapOf([...requests, batchOf(replies)])], 'a batch'))
    analysis.add(explainPacket(packet, []), true)
  expect(analysis.verdict()?.text).toBe(`no fault at the capture point: ${replies.length} requests got a response`)
})
