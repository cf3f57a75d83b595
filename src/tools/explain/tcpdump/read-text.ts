// Finds the packets in text that tcpdump printed, among prompts and prose.
import { sanitize } from '../../../base/text.ts'
import { type CaptureRun, hostAndPort, type Observation, type Sighting } from '../../connections/observation.ts'
import { type BadChecksum, badChecksums, verboseHeader } from './checksums.ts'
import { type PacketText, readArpText, readIpText } from './packet-text.ts'
import { joinFullLines, splitRuns, unquoted } from './pasted-lines.ts'

export interface PrintedPacket {
  readonly observation: Observation
  /** As tcpdump printed it. */
  readonly time: string | null
  readonly summary: string
  readonly badChecksums: readonly BadChecksum[]
  readonly isPrintedAsOtv: boolean
}

interface FrameText {
  readonly time: string | null
  readonly sighting: Sighting
  /** The outermost first, without those that an ICMP error quotes. */
  readonly packets: PacketText[]
  readonly quoted: PacketText[]
}

const HOST = '[^ ,]{1,260}'
/** Names count as hosts only behind the words that tcpdump prints in front of them. */
const SOURCE = String.raw`(?<=(?:\bIP6?|\bip:|length \d+:|[\d!)]\),?|IPv[46],) )${HOST}|(?<=[^\d.] |^ )\d+(?:\.\d+){3,4}`
const PACKET_START = new RegExp(
  [
    `(?<source>${SOURCE}) > (?<destination>${HOST}): `,
    String.raw`Request who-has (?<wanted>${HOST}) (?:\(\S{1,20}\) )?tell (?<asker>${HOST})`,
    `Reply (?<owner>${HOST}) is-at `,
  ].join('|'),
  'g',
)
/** All that is read of a packet stands within so many characters of its addresses. */
const CONTEXT_LENGTH = 500
const TIME = /(?:\d\d:\d\d:\d\d|(?<= )\d{10})\.\d{3,9}(?= )/g
/** What -i any adds. `P`, `B` and `M` are received packets for another host, for all hosts and for a group. */
const DEVICE_AND_DIRECTION = /(?:([^ ]{1,15}) )?(?<![^ ])(In|Out|P|B|M) (?=IP|ARP|ifindex|ethertype|\w\w:\w\w:)/
/** Packets of one run are out of order by less than this. */
const MAX_REORDERING_MS = 500
const MAX_RELATIVE_NUMBER = 2 ** 24

/** Returns no packet for other text. */
export function readTcpdumpText(pasted: readonly string[]): PrintedPacket[] {
  const lines = unquoted(pasted)
  // Text does not show whether its lines were broken between words or within them, so both readings are tried.
  const betweenWords = readFrames(lines)
  const withinWords = readFrames(joinFullLines(lines))
  const frames = recognisedParts(withinWords) >= recognisedParts(betweenWords) ? withinWords : betweenWords
  makeFirstNumbersRelative(frames)
  return frames.map(printedPacket)
}

function recognisedParts(frames: readonly FrameText[]): number {
  const parts = frames.flatMap(({ time, sighting, packets, quoted }) => [
    time,
    sighting.direction,
    ...badChecksums(packets),
    ...[...packets, ...quoted].flatMap((packet) => [packet, !packet.isUnknown, verboseHeader(packet)]),
  ])
  return parts.filter(Boolean).length
}

function readFrames(lines: readonly string[]): FrameText[] {
  const frames: FrameText[] = []
  for (const { filter, text } of splitRuns(lines)) {
    const nextRun = (): CaptureRun => ({ number: (frames.at(-1)?.sighting.run.number ?? 0) + 1, filter })
    let run = nextRun()
    let previous: PacketText | undefined
    for (const packet of packetsIn(text)) {
      const time = packet.before.match(TIME)?.at(-1) ?? null
      const followsIcmpError = previous?.after.startsWith('ICMP ') && previous.message.kind !== 'echo'
      const beginsQuote = followsIcmpError && packet.before.includes('(tos ')
      if (time === null && (previous?.isTunnel || beginsQuote)) {
        const { packets, quoted } = frames.at(-1)!
        if (beginsQuote || quoted.length > 0) quoted.push(packet)
        else packets.push(packet)
      } else {
        const timeMs = millisecondsOf(time)
        const lastMs = frames.at(-1)?.sighting.timeMs ?? 0
        if (timeMs !== null && timeMs < lastMs - MAX_REORDERING_MS) run = nextRun()
        frames.push({ time, sighting: { run, timeMs, ...capturePoint(packet, time) }, packets: [packet], quoted: [] })
      }
      previous = packet
    }
  }
  return frames
}

function packetsIn(text: string): PacketText[] {
  const matches = [...text.matchAll(PACKET_START)]
  const endOf = (match: RegExpExecArray | undefined) => (match === undefined ? 0 : match.index + match[0].length)
  return matches.map((match, index) => {
    const before = text.slice(endOf(matches[index - 1]), match.index).slice(-CONTEXT_LENGTH)
    const after = text.slice(endOf(match), matches[index + 1]?.index).slice(0, CONTEXT_LENGTH)
    const { source, destination, wanted, asker, owner } = match.groups!
    if (source === undefined) return readArpText(before, wanted ?? owner!, asker)
    return readIpText(before, source, destination!, after)
  })
}

function millisecondsOf(time: string | null): number | null {
  // With -ttt, tcpdump prints the time since the previous packet in the form of a time of day.
  if (time === null || time.startsWith('00:00:')) return null
  return 1000 * time.split(':').reduce((seconds, part) => 60 * seconds + Number(part), 0)
}

function capturePoint({ before }: PacketText, time: string | null): Pick<Sighting, 'device' | 'direction'> {
  const prefix = time === null ? before : before.slice(before.lastIndexOf(time) + time.length)
  const [, device, type] = DEVICE_AND_DIRECTION.exec(prefix) ?? []
  if (type === undefined) return { device: null, direction: null }
  return { device: device === undefined ? null : sanitize(device), direction: type === 'Out' ? 'out' : 'in' }
}

/**
 * If a capture starts within a TCP connection, tcpdump prints absolute numbers for the first segment, and relative
 * numbers for the others. A retransmission of the first segment would then look like other data.
 */
function makeFirstNumbersRelative(frames: readonly FrameText[]): void {
  const firsts = new Map<string, PacketText[] | null>()
  for (const { sighting, packets } of frames) {
    const { source, destination, message } = packets.at(-1)!
    if (message.kind !== 'tcp' || message.acknowledgment === null) continue
    const key = [sighting.run.number, ...[source, destination].map(hostAndPort).sort()].join()
    const isRelative = Math.max(message.sequence ?? 0, message.acknowledgment) < MAX_RELATIVE_NUMBER
    const firstFrame = firsts.get(key)
    const first = firstFrame?.at(-1)
    if (first?.message.kind === 'tcp' && isRelative) {
      firstFrame!.splice(-1, 1, { ...first, message: { ...first.message, sequence: 0, acknowledgment: 1 } })
    }
    const startsMidway = !firsts.has(key) && !isRelative && !message.flags.includes('SYN')
    firsts.set(key, startsMidway ? packets : null)
  }
}

function printedPacket({ time, sighting, packets }: FrameText, index: number): PrintedPacket {
  const outer = packets[0]!
  const { source, destination, message } = packets.at(-1)!
  const tunnel = packets.length > 1 ? { source: outer.source, destination: outer.destination } : null
  const checksums = badChecksums(packets)
  const wrongChecksum = checksums.find(({ cause }) => cause === 'wrong')?.header ?? null
  const summaries = packets.map((packet) => `${packet.source.host} → ${packet.destination.host} ${packet.summary}`)
  return {
    observation: { ...sighting, number: index + 1, source, destination, message, tunnel, wrongChecksum },
    time,
    summary: summaries.reverse().join(' in '),
    badChecksums: checksums,
    isPrintedAsOtv: outer.after.includes('OTV, flags'),
  }
}
