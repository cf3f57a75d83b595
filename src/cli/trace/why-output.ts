// The answer of `flannelette why` for terminals, programs and browsers.
import { markColumn, paint, type Terminal } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import type { Decision } from '../../doctor/why/course.ts'
import type { WhyAnswer, WhyLeg } from '../../doctor/why/walk.ts'
import { describePacket } from '../../host/packet.ts'
import type { Block, Page } from '../../trace/web/page.ts'

const VERDICTS = { yes: 'YES', no: 'NO', unknown: 'UNKNOWN', 'not-here': 'NOT HERE' } as const
const SIGNS = { passed: 'good', stopped: 'bad', unknown: '?', 'out-of-sight': '-' } as const

export function whyData({ legs, ...answer }: WhyAnswer) {
  return { ...answer, legs: legs.map(({ name, packet, decisions }) => ({ name, packet, decisions })) }
}

/** The verdict comes last, where it stays on the screen. */
export function whyText(answer: WhyAnswer, terminal: Terminal): string {
  const all = answer.legs.flatMap(({ decisions }) => decisions)
  const width = (column: 'where' | 'step') => Math.max(...all.map((decision) => decision[column].length))
  const legs = answer.legs.map((leg) => {
    const lines = leg.decisions.map(({ where, step, result, text }) => {
      const label = `  ${where.padEnd(width('where'))}  ${step.padEnd(width('step'))} `
      return paragraph(text, terminal, `${label}${markColumn(SIGNS[result], terminal)} `)
    })
    return `${paragraph(headingOf(leg), terminal)}${lines.join('')}\n`
  })
  const verdict = `${paint('bold', VERDICTS[answer.verdict], terminal)}  `
  return legs.join('') + paragraph(conclusionOf(answer).join('\n'), terminal, verdict)
}

/** `ends` names both ends as the operator did. */
export function whyPage(answer: WhyAnswer, ends: string): Page {
  const verdict = { good: answer.obstacle === null, text: VERDICTS[answer.verdict] }
  const blocks = conclusionOf(answer).map((text): Block => ({ kind: 'text', text }))
  const legs = answer.legs.map((leg) => ({ heading: headingOf(leg), blocks: blocksOf(leg) }))
  const about = `An imagined packet, followed by flannelette why at ${new Date().toISOString()}. Nothing was sent.`
  return { title: `From ${ends}`, about, sections: [{ heading: 'answer', verdict, blocks }, ...legs] }
}

function blocksOf({ decisions, frame, packet }: WhyLeg): Block[] {
  const rows = decisions.map(({ where, step, result, text }) => [where, step, result, text])
  const path: Block = { kind: 'table', caption: 'Decisions', columns: ['Where', 'Step', 'Result', 'Detail'], rows }
  if (frame === null) return [path]
  const first = frame.encapsulation === 'vxlan' ? 'vxlan' : packet.family === 'IPv4' ? 'ipv4' : 'ipv6'
  return [path, { kind: 'bytes', caption: 'The UDP payload in the tunnel', frame: { bytes: frame.bytes, first } }]
}

function headingOf({ name, packet }: WhyLeg): string {
  return `${name}: ${describePacket({ ...packet, state: 'new', direction: 'output' })}, ${packet.sizeBytes} bytes`
}

function conclusionOf({ verdict, obstacle, legs }: WhyAnswer): string[] {
  if (verdict === 'yes') return ['the request arrives, and so does a reply']
  if (obstacle === null) {
    return [
      'nothing on this node stops the request or a reply; pods, underlay and other nodes were not read',
      '→ ask the other node too, and test the underlay with flannelette ping NODE',
    ]
  }
  const lines = obstacleLines(obstacle, legs)
  if (verdict === 'no' && legs.length === 1 && obstacle.step === 'deliver')
    lines.push('the path of the reply was not checked')
  const doubt = legs.flatMap(({ decisions }) => decisions).find(({ result }) => result === 'unknown')
  if (doubt === undefined || doubt === obstacle) return lines
  return [...lines, 'an earlier step may also stop it:', ...obstacleLines(doubt, legs)]
}

function obstacleLines(obstacle: Decision, legs: readonly WhyLeg[]): string[] {
  const { where, text, notes = [], remedy } = obstacle
  const leg = legs.find(({ decisions }) => decisions.includes(obstacle))!
  return [`${leg.name}, ${where}: ${text}`, ...notes, ...(remedy === undefined ? [] : [`→ ${remedy}`])]
}
