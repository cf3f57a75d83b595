// tshark as a reference: returns the fields that it dissects from frames. Checksums are verified, fragments are not
// reassembled, and UDP port 8472 is decoded as VXLAN by an option.
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { temporaryDirectory } from '../host/temporary-directory.ts'

const LINKTYPE_ETHERNET = 1
const SNAP_LENGTH = 262_144

/** A capture file (pcap, the old format) of frames, one a second since the epoch. */
export function pcapOf(frames: readonly Uint8Array[], linkType = LINKTYPE_ETHERNET): Uint8Array {
  const header = Buffer.alloc(24)
  header.writeUInt32LE(0xa1b2c3d4, 0)
  header.writeUInt16LE(2, 4)
  header.writeUInt16LE(4, 6)
  header.writeUInt32LE(SNAP_LENGTH, 16)
  header.writeUInt32LE(linkType, 20)
  const records = frames.flatMap((frame, seconds) => {
    const record = Buffer.alloc(16)
    record.writeUInt32LE(seconds, 0)
    record.writeUInt32LE(frame.length, 8)
    record.writeUInt32LE(frame.length, 12)
    return [record, frame]
  })
  return Buffer.concat([header, ...records])
}

const SETTINGS = ['ip.check_checksum', 'udp.check_checksum', 'tcp.check_checksum'].flatMap((name) => [
  '-o',
  `${name}:TRUE`,
])

/** Fragments are not reassembled. */
const WHOLE = ['ip.defragment:FALSE', 'ipv6.defragment:FALSE'].flatMap((setting) => ['-o', setting])

/** tshark takes some random payloads of iperf3 for another protocol, and then calls the frame malformed. */
const IPERF_AS_DATA = ['udp', 'tcp'].flatMap((protocol) => ['-d', `${protocol}.port==5201-5220,data`])

/**
 * For every frame, the values of every field as tshark prints them: outermost first, empty when the frame has none.
 * Call inside a test.
 * @throws Error when tshark refuses the capture or a field name.
 */
export function dissect(frames: readonly Uint8Array[], fields: readonly string[]): Map<string, string[]>[] {
  const output = ['-T', 'fields', '-E', 'separator=;', '-E', 'aggregator=,', '-E', 'occurrence=a']
  const wanted = fields.flatMap((field) => ['-e', field])
  // A file, because tshark cannot read the sockets that Node gives a child as standard input.
  const file = join(temporaryDirectory(), 'frames.pcap')
  writeFileSync(file, pcapOf(frames))
  const run = spawnSync(
    'tshark',
    ['-n', '-r', file, '-d', 'udp.port==8472,vxlan', ...SETTINGS, ...WHOLE, ...IPERF_AS_DATA, ...output, ...wanted],
    { encoding: 'utf8', maxBuffer: 64 * 1024 * 1024 },
  )
  if (run.status !== 0) throw new Error(`tshark: ${run.stderr}`)
  const lines = run.stdout.split('\n').slice(0, frames.length)
  return lines.map((line) => {
    // The tshark of Debian 13 prints a flag as a word, that of Debian 12 as a digit.
    const columns = line
      .replace(/\bTrue\b/g, '1')
      .replace(/\bFalse\b/g, '0')
      .split(';')
    return new Map(
      fields.map((field, index) => [field, (columns[index] ?? '').split(',').filter((text) => text !== '')]),
    )
  })
}
