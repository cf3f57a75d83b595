// The sentences of an answer, shared by the terminal and the web page.
import { describePacket } from '../../host/packet.ts'
import type { Decision } from './course.ts'
import { listEndpoints } from './endpoints.ts'
import type { WhyAnswer, WhyLeg } from './walk.ts'

export const VERDICTS = { yes: 'YES', no: 'NO', unknown: 'UNKNOWN', 'not-here': 'NOT HERE' } as const

export function headingOf({ name, packet }: WhyLeg): string {
  return `${name}: ${describePacket({ ...packet, state: 'new', direction: 'output' })}, ${packet.sizeBytes} bytes`
}

/** Returns the lines below the verdict. */
export function conclusionOf(answer: WhyAnswer): string[] {
  if (answer.endpoints === undefined) return verdictLines(answer)
  const { followed, others } = answer.endpoints
  return [...verdictLines(answer), `only the endpoint ${followed} was followed; ask also for ${listEndpoints(others)}`]
}

function verdictLines({ verdict, obstacle, legs }: WhyAnswer): string[] {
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
  if (doubt === undefined || verdict === 'unknown') return lines
  return [...lines, 'an earlier step may also stop it:', ...obstacleLines(doubt, legs)]
}

function obstacleLines(obstacle: Decision, legs: readonly WhyLeg[]): string[] {
  const { where, text, notes = [], remedy } = obstacle
  // An obstacle is the first decision with its result. After JSON it is no longer the same object.
  const leg = legs.find(({ decisions }) => decisions.some(({ result }) => result === obstacle.result))!
  return [`${leg.name}, ${where}: ${text}`, ...notes, ...(remedy === undefined ? [] : [`→ ${remedy}`])]
}
