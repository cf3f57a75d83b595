// The answer of `flannelette why` for terminals and for programs.
import { markColumn, paint, type Terminal } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import type { WhyAnswer, WhyLeg } from '../../doctor/why/walk.ts'
import { describePacket } from '../../host/packet.ts'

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
  const { where, text, notes = [], remedy } = obstacle
  const leg = legs.find(({ decisions }) => decisions.includes(obstacle))!
  return [`${leg.name}, ${where}: ${text}`, ...notes, ...(remedy === undefined ? [] : [`→ ${remedy}`])]
}
