// One journey: a lane of steps for each host, a slider over all of them, and the packet and table row at the chosen step.

import { Fragment } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { formatAddress, formatMac, formatPrefix } from '../../../../dataplane/index.ts'
import { withPort } from '../../../base/text.ts'
import type { Journey } from '../../../trace/journey/journey.ts'
import type { AddressNames } from '../../../trace/packet-trace.ts'
import { journeyTitle, LOST_HINT, peerLabel } from '../../../trace/view/journey-text.ts'
import { type Stage, stagesOf } from '../../../trace/view/stages.ts'
import type { StepRow } from '../../../trace/view/step-rows.ts'
import { useKeys } from '../hooks.ts'
import { PacketBytes } from './packet-bytes.tsx'
import { EndMark } from './packet-list.tsx'

const ABOUT_TUN = 'The TUN is the device through which the kernel and the daemon exchange IP packets.'

interface JourneyProps {
  readonly journey: Journey
  readonly names: AddressNames
}

interface Position {
  readonly stages: readonly Stage[]
  readonly index: number
  moveTo(index: number): void
}

/** Opens on the failed step, if any. A chosen position outlasts the journey, so that packets can be compared. */
export function Steps({ journey, names, onStep }: JourneyProps & { onStep(): void }) {
  const stages = useMemo(() => stagesOf(journey), [journey])
  const [wanted, setWanted] = useState<number | null>(null)
  const index = Math.min(wanted ?? Math.max(0, stages.findIndex(isFailure)), stages.length - 1)
  const stage = stages[index]!
  const moveTo = (next: number) => {
    setWanted(Math.max(0, Math.min(next, stages.length - 1)))
    onStep()
  }
  const position = { stages, index, moveTo }
  return (
    <section class="journey-steps" aria-label="Steps">
      <div class="journey-title">
        <h3>{journeyTitle(journey, names)}</h3>
        <EndMark journey={journey} names={names} />
      </div>
      <Lanes journey={journey} names={names} {...position} />
      <Slider {...position} />
      <div class="journey-panels">
        <PacketBytes stage={stage} />
        <div class="journey-facts">
          <section class="journey-sentence" aria-label="This step">
            <h4>
              {stageName(stage)} <span class="dim">{stage.row.time}</span>
            </h4>
            <p>{stage.row.text}</p>
            {stage.row.recorded?.step.kind.startsWith('tun-') && <span class="dim">{ABOUT_TUN}</span>}
            {stage.row.recorded?.step.kind !== 'lookup' && <Rows rows={stage.details} />}
          </section>
          {stages
            .filter(({ trace }) => trace === stage.trace)
            .map((own) => (
              <TableRow key={own} stage={own} names={names} />
            ))}
        </div>
      </div>
    </section>
  )
}

function stageName({ trace, row }: Stage): string {
  return `${trace.node.name}: ${row.label.trim()}`
}

function Lanes({ journey, names, stages, index, moveTo }: JourneyProps & Position) {
  const traces = [...new Set(stages.map(({ trace }) => trace))]
  const absence = {
    lost: `✗ ${LOST_HINT}`,
    sent: 'no steps seen: the packet is in transit, or this host is not traced',
  }
  return (
    <div class="journey-lanes">
      {traces.map((trace, lane) => (
        <div class="journey-lane" key={lane}>
          <b>
            {trace.node.name} <span class="dim">{trace.direction === 'outbound' ? 'sends' : 'receives'}</span>
          </b>
          <ol>
            {stages.map(
              (stage, at) =>
                stage.trace === trace && (
                  <li key={at}>
                    <button
                      type="button"
                      tabIndex={-1}
                      class={stageClass(stage, at < index)}
                      aria-current={at === index && 'step'}
                      onClick={() => moveTo(at)}
                    >
                      {isFailure(stage) && '✗ '}
                      {stage.row.label.trim()}
                    </button>
                  </li>
                ),
            )}
          </ol>
        </div>
      ))}
      {(journey.verdict === 'lost' || journey.verdict === 'sent') && traces.length === 1 && (
        <div class="journey-lane">
          <b>{peerLabel(journey.traces[0], names)}</b>
          <span class="dim">{absence[journey.verdict]}</span>
        </div>
      )}
    </div>
  )
}

function isFailure({ row }: Stage): boolean {
  const step = row.recorded?.step
  return step !== undefined && (step.kind === 'drop' || ('errno' in step && step.errno !== 0))
}

function stageClass(stage: Stage, isPast: boolean): string {
  if (isFailure(stage)) return 'is-failure'
  return isPast ? 'is-past' : ''
}

function Slider({ stages, index, moveTo }: Position) {
  useKeys({ ArrowLeft: () => moveTo(index - 1), ArrowRight: () => moveTo(index + 1) })
  const stage = stages[index]!
  return (
    <div class="journey-slider">
      <input
        type="range"
        aria-label="Step"
        aria-valuetext={`${stageName(stage)}: ${stage.row.text}`}
        min={0}
        max={stages.length - 1}
        value={index}
        onInput={(event) => moveTo(event.currentTarget.valueAsNumber)}
      />
      <span class="dim">
        {index + 1} of {stages.length} <kbd>←</kbd> <kbd>→</kbd>
      </span>
    </div>
  )
}

/** Renders nothing for a step that consults no table. */
function TableRow({ stage: { trace, row, details }, names }: { stage: Stage; names: AddressNames }) {
  const step = row.recorded?.step
  if (step?.kind !== 'lookup' && step?.kind !== 'source-check') return null
  const { entry } = step
  const address = entry === null ? '' : formatAddress(entry.vtep.underlayAddress)
  const cells =
    entry === null
      ? [{ label: '', text: row.text }]
      : [
          { label: 'subnet', text: formatPrefix(entry.prefix) },
          { label: 'peer', text: `${withPort(address, entry.vtep.port)} ${names.get(address) ?? ''}` },
          ...(entry.vtep.mac === 0 ? [] : [{ label: 'VTEP', text: formatMac(entry.vtep.mac) }]),
        ]
  return (
    <section aria-label="Table row">
      <h4>
        Table row of {trace.node.name} <span class="dim">used in step {row.label}</span>
      </h4>
      <Rows rows={step.kind === 'lookup' ? [...cells, ...details] : cells} />
    </section>
  )
}

function Rows({ rows }: { rows: readonly Pick<StepRow, 'label' | 'text'>[] }) {
  return (
    <div class="journey-rows">
      {rows.map(({ label, text }) =>
        label.trim() === '' ? (
          <b key={text}>{text}</b>
        ) : (
          <Fragment key={text}>
            <span class="dim">{label}</span>
            <span>{text}</span>
          </Fragment>
        ),
      )}
    </div>
  )
}
