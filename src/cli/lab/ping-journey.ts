// One ping, traced on both hosts: every step of both engines, host by host, and the fields and bytes of the tunnel packet.
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { describeLayers, hexDump, type RecordedStep } from '../../../dataplane/index.ts'
import { table } from '../../base/table.ts'
import { paint, type Terminal } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import type { Lab } from '../../lab/lab.ts'
import { hostFiles } from '../../lab/lab-state.ts'
import { API_SOCKET } from '../../state/state-directory.ts'
import { explainGap, explainStep, SENTENCE_COLUMN } from '../../trace/explain.ts'
import { openTrace, type TraceStream } from '../../trace/trace-stream.ts'

/** Number of echoes. The last one is shown: the first ones are slow, because Node still compiles code. */
const PINGS = 10
/** Longest delay until the daemons send their last steps, milliseconds. */
const SETTLE_MS = 200

interface Journey {
  readonly text: string
  /** True if the request was seen on both hosts, from one TUN to the other. */
  readonly complete: boolean
}

interface HostStep {
  readonly host: string
  readonly recorded: RecordedStep
}

/** Pings `to` from `from`, both on hosts with the userspace dataplane, and describes the steps of the last echo request. */
export async function pingJourney(lab: Lab, from: string, to: string, terminal: Terminal): Promise<Journey> {
  const hosts = [hostOf(lab, from), hostOf(lab, to)]
  const traces: TraceStream[] = []
  try {
    for (const host of hosts) {
      traces.push(await openTrace(join(hostFiles(lab.name, host).stateDirectory, API_SOCKET)))
    }
    const recorded = Promise.all(traces.map((trace, index) => collect(trace, hosts[index]!)))
    const result = await lab.ping(from, to, { count: PINGS })
    await pause(SETTLE_MS)
    for (const trace of traces) trace.close()
    const steps = (await recorded).flat()
    const journey = requestSteps(steps, hosts[0]!)
    const kinds = journey.map((step) => step.recorded.step.kind)
    const complete = result.received === PINGS && kinds.includes('tun-read') && kinds.includes('tun-write')
    return { text: journeyText(journey, terminal) + dissection(journey, terminal), complete }
  } finally {
    for (const trace of traces) trace.close()
  }
}

async function collect(trace: TraceStream, host: string): Promise<HostStep[]> {
  const all: HostStep[] = []
  for await (const { steps } of trace) all.push(...steps.map((recorded) => ({ host, recorded })))
  return all
}

function hostOf(lab: Lab, pod: string): string {
  return lab.pods.find((candidate) => candidate.name === pod)?.host ?? pod
}

/** Returns the steps of the last packet that the first host read from its TUN, in order of time. */
function requestSteps(steps: readonly HostStep[], first: string): HostStep[] {
  const sorted = [...steps].sort((a, b) => (a.recorded.timeNs < b.recorded.timeNs ? -1 : 1))
  const read = sorted.findLast(({ host, recorded }) => host === first && recorded.step.kind === 'tun-read')?.recorded
    .step
  if (read?.kind !== 'tun-read') return []
  const own = sorted.filter(({ recorded }) => 'id' in recorded.step && recorded.step.id === read.id)
  // Steps of sends and receives are about whole messages: this keeps those that contained this packet.
  const messages = own.flatMap(({ host, recorded: { step } }) => {
    if (step.kind === 'encap') return [`${host} send ${step.message}`]
    return step.kind === 'decap' ? [`${host} receive ${step.datagram}`] : []
  })
  return sorted.filter((step) => own.includes(step) || messages.includes(messageKey(step)))
}

function messageKey({ host, recorded: { step } }: HostStep): string {
  if (step.kind === 'send') return `${host} send ${step.message}`
  return step.kind === 'receive' ? `${host} receive ${step.datagram}` : ''
}

function journeyText(journey: readonly HostStep[], terminal: Terminal): string {
  const start = journey[0]?.recorded.timeNs ?? 0n
  let text = ''
  for (const [index, step] of journey.entries()) {
    const before = journey[index - 1]
    if (step.host === before?.host) {
      const direction = step.host === journey[0]?.host ? 'outbound' : 'inbound'
      for (const gap of explainGap(direction, before.recorded.step, step.recorded.step))
        text += stepText('', gap, terminal)
    } else {
      text += `${paint('blue', step.host, terminal)}\n`
    }
    const microseconds = Number(step.recorded.timeNs - start) / 1000
    text += stepText(`+${microseconds.toFixed(0)} µs`, explainStep(step.recorded.step), terminal)
  }
  return text
}

function stepText(time: string, line: string, terminal: Terminal): string {
  return paragraph(line.slice(SENTENCE_COLUMN), terminal, `  ${time.padStart(9)}  ${line.slice(0, SENTENCE_COLUMN)}`)
}

/** The UDP payload that went over the underlay, layer by layer, then its bytes. */
function dissection(journey: readonly HostStep[], terminal: Terminal): string {
  const sent = journey.find(({ recorded }) => recorded.step.kind === 'receive')?.recorded
  if (sent === undefined) return ''
  const { bytes } = sent
  const rows = describeLayers(bytes, 0, bytes.length, 'vxlan').map(
    ({ layer, name, value, about, problem }, index, all) => [
      layer === all[index - 1]?.layer ? '' : layer,
      name,
      value,
      problem === undefined ? about : `${about}  ! ${problem}`,
    ],
  )
  const title = paint('bold', 'the UDP payload on the underlay', terminal)
  const fields = table(['LAYER', 'FIELD', 'VALUE', { title: 'MEANING', wrap: true }], rows, terminal)
  return `\n${title}\n${fields}\n${hexDump(bytes, 0, bytes.length).join('\n')}\n`
}
