// Undoes what terminals, mail and Markdown do to the lines of tcpdump, and finds where one run of it ends.
import type { CaptureRun } from '../../connections/observation.ts'

export interface RunText {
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
export function unquoted(pasted: readonly string[]): string[] {
  const lines = pasted.map((line) => line.replaceAll('&gt;', '>'))
  const marks = lines.map((line) => line.match(QUOTATION_MARK) ?? [])
  return lines.map((line, index) => {
    const depth = Math.max(marks[index - 1]?.length ?? 0, marks[index + 1]?.length ?? 0)
    return line.slice(marks[index]!.slice(0, depth).join('').length)
  })
}

/** Joins the lines that a terminal may have broken at its last column, even within a word. */
export function joinFullLines(lines: readonly string[]): string[] {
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
export function splitRuns(lines: readonly string[]): RunText[] {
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
