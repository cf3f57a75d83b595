// Journeys as a sequence diagram: one lane for each pod and node, one row for each packet.
import { markupText, mermaidText } from '../../../base/escape.ts'
import { shownLine, type Terminal } from '../../../base/terminal.ts'
import { summarizePacket } from '../../capture/packet-summary.ts'
import { icmpTitle } from '../../capture/values/value-names.ts'
import { byStart, hasFailed, type Journey } from '../journey/journey.ts'
import { type AddressNames, stepsOfKind } from '../packet-trace.ts'
import { journeyVerdictText, peerLabel } from './journey-text.ts'
import { elapsedText } from './step-rows.ts'

export interface Diagram {
  readonly lanes: readonly string[]
  readonly rows: readonly Row[]
}

interface Row {
  readonly label: string
  readonly arrows: readonly Arrow[]
  /** Why the last arrow ends in a cross; `null` if it does not. */
  readonly failure: string | null
}

interface Arrow {
  readonly from: string
  readonly to: string
  readonly isTunnel: boolean
}

/** Orders the journeys by time, marks TCP retransmissions, and adds the ICMP errors with which nodes answered. */
export function diagramOf(journeys: readonly Journey[], names: AddressNames): Diagram {
  const sorted = journeys.toSorted(byStart)
  const segments = new Set<string>()
  const podsOfNodes = new Map<string, Set<string>>()
  const rows = sorted.flatMap((journey): Row[] => {
    const [first] = journey.traces
    const summary = summarizePacket(first.inner)
    const lane = (address = '?') => names.get(address) ?? address
    const isOutbound = first.direction === 'outbound'
    const sender = isOutbound ? first.node.name : peerLabel(first, names)
    const receiver = isOutbound ? peerLabel(first, names) : first.node.name
    const arrows: Arrow[] = []
    const link = (from: string, to: string, node: string, pod: string | null) => {
      const pods = podsOfNodes.get(node) ?? new Set()
      podsOfNodes.set(node, pod === null ? pods : pods.add(pod))
      arrows.push({ from, to, isTunnel: pod === null })
    }
    podsOfNodes.set(sender, podsOfNodes.get(sender) ?? new Set())
    // Packets of the host itself get a lane beside that of its daemon.
    const end = (address: string | undefined, node: string) =>
      lane(address) === node ? `${node} (host)` : lane(address)
    const source = end(summary?.source, sender)
    const destination = end(summary?.destination, receiver)
    if (isOutbound) link(source, sender, sender, source)
    if (!isOutbound || first.verdict === 'sent') link(sender, receiver, receiver, null)
    if (journey.verdict === 'delivered') link(receiver, destination, receiver, destination)
    const key = [source, summary?.sourcePort, destination, summary?.destinationPort, summary?.sequence].join()
    const again = summary !== null && summary.sequence !== null && segments.has(key) ? ', retransmission' : ''
    segments.add(key)
    const time = elapsedText(first.timeNs - sorted[0]!.traces[0].timeNs)
    const label = `+${time} ${summary?.text ?? 'no IP header'}, ${first.inner?.length ?? 0} bytes${again}`
    const answers = stepsOfKind(first.steps, 'icmp-answer').filter(({ suppressed }) => !suppressed)
    return [
      { label, arrows, failure: hasFailed(journey) ? journeyVerdictText(journey, names) : null },
      ...answers.map(({ to, type, code }) => ({
        label: icmpTitle(typeof to === 'bigint' ? 'ICMPv6' : 'ICMP', type, code),
        arrows: [{ from: sender, to: source, isTunnel: false }],
        failure: null,
      })),
    ]
  })
  const lanes = [...podsOfNodes].flatMap(([node, pods], index) => (index === 0 ? [...pods, node] : [node, ...pods]))
  return { lanes: [...new Set(lanes)], rows }
}

const UNICODE_GLYPHS = { lane: '│', plain: '─', tunnel: '═', left: '◀', right: '▶', cross: '✗' }
const ASCII_GLYPHS = { lane: '|', plain: '-', tunnel: '=', left: '<', right: '>', cross: 'X' }

/** Returns lines with line feeds; a double line is the tunnel. */
export function diagramText({ lanes, rows }: Diagram, terminal: Terminal): string {
  const glyphs = terminal.unicode ? UNICODE_GLYPHS : ASCII_GLYPHS
  const width = Math.max(8, ...lanes.map(({ length }) => length)) + 2
  const empty = lanes.map(() => glyphs.lane).join(' '.repeat(width - 1))
  const lines = rows.flatMap(({ label, arrows, failure }) => {
    const cells = [...empty]
    for (const arrow of arrows) {
      const from = lanes.indexOf(arrow.from) * width
      const to = lanes.indexOf(arrow.to) * width
      const head = from < to ? glyphs.right : glyphs.left
      cells.fill(arrow.isTunnel ? glyphs.tunnel : glyphs.plain, Math.min(from, to) + 1, Math.max(from, to))
      cells[to - Math.sign(to - from)] = failure !== null && arrow === arrows.at(-1) ? glyphs.cross : head
    }
    return [`${cells.join('')}  ${label}`, ...(failure === null ? [] : [`${empty}    ${failure}`])]
  })
  const heading = lanes.map((name) => name.padEnd(width)).join('')
  return [heading.trimEnd(), ...lines].map((line) => `${shownLine(line, terminal)}\n`).join('')
}

/** Returns the source of a Mermaid sequence diagram; a dotted line is the tunnel. */
export function diagramMermaid({ lanes, rows }: Diagram): string {
  const idOf = (lane: string) => `p${lanes.indexOf(lane)}`
  const lines = rows.flatMap(({ label, arrows, failure }) =>
    arrows.flatMap(({ from, to, isTunnel }, index) => {
      const hasCross = failure !== null && index === arrows.length - 1
      const text = index === 0 ? mermaidText(label) : isTunnel ? 'tunnel' : 'delivered'
      const message = `${idOf(from)}${isTunnel ? '--' : '-'}${hasCross ? 'x' : '>>'}${idOf(to)}: ${text}`
      return hasCross ? [message, `Note over ${idOf(to)}: ${mermaidText(failure)}`] : message
    }),
  )
  const participants = lanes.map((lane) => `participant ${idOf(lane)} as ${mermaidText(lane)}`)
  return `${['sequenceDiagram', ...participants, ...lines].join('\n  ')}\n`
}

/** Pixels. */
const CHARACTER_WIDTH = 8
const ROW_HEIGHT = 28
/** Blue and a darker vermilion after Okabe and Ito; both have a contrast above 4.5 on white. */
const PASSED_COLOUR = '#0072b2'
const FAILED_COLOUR = '#b34700'

/** Returns an SVG document; a thick line is the tunnel. */
export function diagramSvg({ lanes, rows }: Diagram): string {
  const longest = (texts: readonly string[]) => Math.max(10, ...texts.map(({ length }) => length)) * CHARACTER_WIDTH
  const gap = longest(lanes) + 32
  const xOf = (lane: string) => (lanes.indexOf(lane) + 0.5) * gap
  const labels = rows.map(({ label, failure }) => (failure === null ? label : `${label}; ${failure}`))
  const labelX = (lanes.length - 0.5) * gap + 16
  const width = labelX + longest(labels) + 16
  const height = (rows.length + 2) * ROW_HEIGHT
  const lifelines = lanes.flatMap((lane) => [
    `<text x="${xOf(lane)}" y="20" text-anchor="middle" font-weight="bold">${markupText(lane)}</text>`,
    `<path d="M${xOf(lane)} ${ROW_HEIGHT}V${height - 8}" stroke="#888"/>`,
  ])
  const messages = rows.flatMap(({ arrows, failure }, index) => {
    const y = (index + 2) * ROW_HEIGHT
    const colour = failure === null ? PASSED_COLOUR : FAILED_COLOUR
    const paths = arrows.flatMap((arrow) => {
      const back = 10 * Math.sign(xOf(arrow.from) - xOf(arrow.to))
      const x = xOf(arrow.to) + back
      const head =
        failure !== null && arrow === arrows.at(-1) ? 'm-7 -7l14 14m0 -14l-14 14' : `v-5l${-back} 5l${back} 5z`
      return [
        `<path d="M${xOf(arrow.from)} ${y}H${x}" stroke="${colour}" stroke-width="${arrow.isTunnel ? 4 : 1.5}"/>`,
        `<path d="M${x} ${y}${head}" stroke="${colour}" stroke-width="2" fill="${colour}"/>`,
      ]
    })
    const fill = failure === null ? '#000' : colour
    return [...paths, `<text x="${labelX}" y="${y + 4}" fill="${fill}">${markupText(labels[index]!)}</text>`]
  })
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img" font-family="monospace" font-size="13">`,
    '<title>Sequence diagram of traced packets</title>',
    '<rect width="100%" height="100%" fill="#fff"/>',
    ...lifelines,
    ...messages,
    '</svg>\n',
  ].join('\n')
}
