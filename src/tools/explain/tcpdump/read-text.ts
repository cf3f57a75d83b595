// Finds the packets in text that tcpdump printed, among prompts and prose, whatever terminals, mail and Markdown did to its lines.
import { sanitize } from '../../../base/text.ts'
import { type CaptureRun, hostAndPort, type Observation, type Sighting } from '../../connections/observation.ts'
import { type BadChecksum, badChecksums, verboseHeader } from './checksums.ts'
import { type PacketText, readArpText, readIpText } from './packet-text.ts'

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

interface RunText {
  readonly filter: CaptureRun['filter']
  /** All lines as one, with single blanks, because pasting breaks lines anywhere and also joins them. */
  readonly text: string
}

const QUOTATION_MARK = / {0,3}> ?/gy
const LINE_START =
  /^(?:\d\d:\d\d:\d\d\.\d|\d{4}-\d\d-\d\d |\d{10}\.\d|IP6? |\s\s|\t|```|(?:\w\w:){5}\w\w > |tcpdump: |listening |dropped |$)/
const MIN_TERMINAL_COLUMNS = 40

const COMMAND = /\btcpdump (?:-|(?:src|dst|host|net|port|udp|tcp|icmp)\b).{0,300}/
/** The banner, the totals, and a fence of Markdown. */
const END_OF_RUN = /listening on |reading from file |\d packets? captured|^\s*(?:```|~~~)\w*\s*$/
/** Stands for omitted lines if it follows a packet. Elsewhere it may be payload that -A printed. */
const OMISSION = /^[[(<]?(?:\.{3,6}|…|snip)[\])>]?$/
const END_OF_PACKET = /(?:length \d+(?:: HTTP)?|\(\d+\))\s*$/
const ONE_WAY =
  /\b(?:src|dst|inbound|outbound|greater|less)\b|(?:-\w*Q|-P|--direction)[ =]?(?:in|out)\b|(?:tcp|icmp6?)\[/
/** VXLAN has the same destination port in both directions. */
const TO_VXLAN_PORT = /dst port (?:8472|4789)/g

/** A `>` that no neighbouring line shares is tcpdump's own, which a line break has moved to the start of the line. */
function unquoted(pasted: readonly string[]): string[] {
  const lines = pasted.map((line) => line.replaceAll('&gt;', '>'))
  const marks = lines.map((line) => line.match(QUOTATION_MARK) ?? [])
  return lines.map((line, index) => {
    const depth = Math.max(marks[index - 1]?.length ?? 0, marks[index + 1]?.length ?? 0)
    return line.slice(marks[index]!.slice(0, depth).join('').length)
  })
}

/** Joins the lines that a terminal may have broken at its last column, even within a word. */
function joinFullLines(lines: readonly string[]): string[] {
  const mayContinue = (index: number) => ![LINE_START, OMISSION].some((start) => start.test(lines[index + 1] ?? ''))
  const counts = new Map<number, number>()
  for (const [index, { length }] of lines.entries()) {
    if (length >= MIN_TERMINAL_COLUMNS && mayContinue(index)) counts.set(length, (counts.get(length) ?? 0) + 1)
  }
  const [commonest = Infinity] = [...counts].sort((a, b) => b[1] - a[1])[0] ?? []
  // A line that lost its final blank is one column short.
  const columns = counts.has(commonest + 1) ? commonest + 1 : commonest
  return lines
    .map((line, index) => (line.length === columns && mayContinue(index) ? line : `${line}\n`))
    .join('')
    .split('\n')
}

/** A command's filter holds until the next command. A run may have no packet. */
function splitRuns(lines: readonly string[]): RunText[] {
  const runs: { filter: CaptureRun['filter']; lines: string[] }[] = [{ filter: 'unknown', lines: [] }]
  for (const [index, line] of lines.entries()) {
    const isOmission = OMISSION.test(line.trim()) && END_OF_PACKET.test(lines[index - 1] ?? '')
    const command = COMMAND.exec(line)
    if (command !== null) runs.push({ filter: filterOf(command[0]), lines: [] })
    else if (isOmission || END_OF_RUN.test(line)) runs.push({ filter: runs.at(-1)!.filter, lines: [] })
    runs.at(-1)!.lines.push(line)
  }
  return runs.map((run) => ({ filter: run.filter, text: ` ${run.lines.join(' ')} `.replace(/[\s`]+/g, ' ') }))
}

function filterOf(command: string): CaptureRun['filter'] {
  if (ONE_WAY.test(command.replace(TO_VXLAN_PORT, ''))) return 'one-way'
  // A pipe, the filter of the capture that -r reads, and a continued line can hide packets too.
  return /[|\\]| -\w*r /.test(command) ? 'unknown' : 'both-ways'
}
