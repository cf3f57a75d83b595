// The reader of capture files, against tshark and on damaged files.
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import type { CapturedPacket } from '../../../../src/tools/capture/capture-format.ts'
import { isCapture } from '../../../../src/tools/capture/read-capture.ts'
import { IPV6, icmpEcho } from '../../../support/engine/packets.ts'
import {
  captureFile,
  ipPacketsIn,
  needCaptureTools,
  readAll,
  toolLines,
  tsharkFields,
} from '../../../support/trace/capture-tools.ts'
import { GOLDEN_FRAMES } from '../../../support/wire/golden-frames.ts'
import { pcapOf } from '../../../support/wire/tshark.ts'

const hex = (text: string) => Buffer.from(text.replaceAll(' ', ''), 'hex')
const MACS = '020000000002 020000000001'
const FRAME = Buffer.concat([hex(`${MACS} 0800`), icmpEcho({ payload: Uint8Array.of(7) })])

/** Returns the records of a pcap and of a pcapng file. Those that hold `FRAME` are packets. */
function samples(order: 'little' | 'big') {
  const field = (bytes: number) => (value: number) => {
    const big = hex(value.toString(16).padStart(2 * bytes, '0'))
    return order === 'big' ? big : big.reverse()
  }
  const u16 = field(2)
  const u64 = field(8)
  const u32 = (...values: number[]) => Buffer.concat(values.map(field(4)))
  const padded = (bytes: Buffer) => Buffer.concat([bytes], (bytes.length + 3) & ~3)
  const option = (code: number, value: Buffer) => Buffer.concat([u16(code), u16(value.length), padded(value)])
  const block = (type: number, ...fields: Buffer[]) => {
    const body = Buffer.concat(fields)
    return Buffer.concat([u32(type, body.length + 12), body, u32(body.length + 12)])
  }
  const packet = Buffer.concat([u32(3, 1024, FRAME.length, 1500), padded(FRAME)])
  const pcap = (magic: number) => [
    Buffer.concat([u32(magic), u16(2), u16(4), u32(0, 0, 65535, 1)]),
    ...[1, 2].map((ticks) => Buffer.concat([u32(1632111693, ticks, FRAME.length, 1500), FRAME])),
  ]
  const pcapng = [
    block(0x0a0d0d0a, u32(0x1a2b3c4d), u16(1), u16(0), Buffer.alloc(8, 0xff)),
    // As converters of Windows traces write them: no snap length, no option, a comment that ends with a zero.
    block(1, u16(1), u16(0), u32(0)),
    block(6, u32(0), packet, option(1, Buffer.from('PID=4\0'))),
    block(
      1,
      u16(1),
      u16(0),
      u32(65535),
      option(2, Buffer.from(order)),
      option(9, hex('8b')),
      option(14, u64(100)),
      u32(0),
    ),
    block(0x8000_0777, u32(1, 2)),
    block(
      6,
      u32(1),
      packet,
      option(2, u32(2)),
      option(5, u64(4242)),
      option(1, Buffer.from('a')),
      option(1, Buffer.from('→')),
    ),
    block(2, u16(1), u16(9), packet),
    block(3, u32(FRAME.length), padded(FRAME)),
  ]
  return { microseconds: pcap(0xa1b2c3d4), nanoseconds: pcap(0xa1b23c4d), pcapng }
}

describe.each([
  ['big-endian pcap', samples('big').microseconds],
  ['little-endian pcap in nanoseconds', samples('little').nanoseconds],
  ['big-endian pcapng', samples('big').pcapng],
])('%s', (_, records) => {
  const file = Buffer.concat(records)

  test('is read as tshark reads it', async (context) => {
    needCaptureTools(context)
    const fields = ['number', 'time_epoch', 'len', 'cap_len', 'comment'].map((name) => `frame.${name}`)
    const ours = (await readAll([file])).map(({ number, timeNs, wireLength, bytes, comments }) => {
      const time = `${timeNs ?? ''}`.replace(/\d{9}$/, '.$&')
      return [number, time, wireLength, bytes.length, comments.join('|')].map(String)
    })
    expect(ours).toEqual(tsharkFields(['-r', captureFile(file)], fields))
  })

  test('may arrive byte by byte', async () => {
    expect(isCapture(file)).toBe(true)
    expect(await readAll([...file].map((byte) => Uint8Array.of(byte)))).toEqual(await readAll([file]))
  })

  test('truncated at any byte gives all packets before it, and an error that says where', async () => {
    const all = await readAll([file])
    let start = 0
    let count = 0
    for (const record of records) {
      for (let end = start + 1; end < start + record.length; end++) {
        const packets: CapturedPacket[] = []
        const error = end < 4 ? 'neither pcap nor' : `truncated in the record at byte ${start}, after ${count} packet`
        await expect(readAll([file.subarray(0, end)], packets)).rejects.toThrow(error)
        expect(packets).toEqual(all.slice(0, count))
      }
      start += record.length
      if (record.includes(FRAME)) count++
      expect(await readAll([file.subarray(0, start)])).toHaveLength(count)
    }
  })

  test('with any byte changed is read, or refused as invalid', async () => {
    const outcomes = new Set<string>()
    for (const at of file.keys()) {
      for (const value of [0, 1, 12, 0xff]) {
        outcomes.add(
          await readAll([file.with(at, value)]).then(
            () => 'read',
            ({ code }) => code,
          ),
        )
      }
    }
    expect(outcomes).toEqual(new Set(['read', 'capture-invalid']))
  })
})

test('each section of pcapng has its byte order and its interfaces', async () => {
  const packets = await readAll([...samples('big').pcapng, ...samples('little').pcapng])
  expect(packets[1]).toMatchObject({ interfaceName: 'big', direction: 'outbound' })
  expect(packets[5]).toEqual({ ...packets[1], number: 6, interfaceName: 'little' })
})

test('says what is wrong with a file', async () => {
  await expect(readAll([])).rejects.toThrow('the file is empty')
  await expect(readAll([Buffer.from('45 00 00 54')])).rejects.toThrow('neither pcap nor pcapng')
  await expect(readAll([pcapOf([]), Buffer.alloc(16, 0xff)])).rejects.toThrow('is damaged at byte 24')
})

test.for(['tcpdump -Z root -r IN -w OUT', 'tshark -r IN -w OUT', 'editcap -F nsecpcap IN OUT'])(
  'reads the file of %s',
  async (command, context) => {
    needCaptureTools(context)
    const frames = GOLDEN_FRAMES.map(({ bytes }) => bytes)
    const paths: Record<string, string> = { IN: captureFile(pcapOf(frames)), OUT: captureFile() }
    toolLines(command.split(' ').map((word) => paths[word] ?? word))
    const packets = await readAll([readFileSync(paths.OUT!)])
    expect(packets.map(({ timeNs, bytes }) => [Number(timeNs) / 1e9, bytes])).toEqual([...frames.entries()])
  },
)

test.for([
  [0, '1e000000'],
  [1, `${MACS} 88a8 0001 8100 0002 86dd`],
  [101, ''],
  [108, '00000018'],
  [113, '0000 0001 0006 0200000000010000 86dd'],
  [229, ''],
  [276, '86dd 0000 00000001 0001 00 06 0200000000010000'],
] as const)('finds the IP packet of link type %i where tcpdump does', async ([linkType, header], context) => {
  needCaptureTools(context)
  const bytes = Uint8Array.of(...hex(header), ...icmpEcho(IPV6))
  expect(toolLines(['tcpdump', '-nr', captureFile(pcapOf([bytes], linkType))])[0]).toContain('ICMP6, echo request')
  expect(await ipPacketsIn(pcapOf([bytes], linkType))).toEqual([icmpEcho(IPV6)])
  const truncated = [...bytes.keys()].map((end) => bytes.slice(0, end))
  expect(await ipPacketsIn(pcapOf(truncated, linkType))).toHaveLength(truncated.length)
})
