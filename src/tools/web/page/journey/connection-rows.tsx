// The connections above the packets. A press on one narrows the list to its packets.

import { useContext } from 'preact/hooks'
import {
  connectionTitle,
  durationText,
  evidenceSentence,
  lossPlace,
  retransmittedText,
} from '../../../connections/connection-text.ts'
import { type AssessedConnection, OUTCOME_SIGNS } from '../../../connections/verdict.ts'
import type { AddressNames } from '../../../trace/packet-trace.ts'
import { LANGUAGES } from '../../texts/languages.ts'
import { Button } from '../elements.tsx'
import { Reported, useLanguage, useTexts } from '../language.tsx'
import { LatestVerdict, VERDICT_SIGNS } from '../verdict.tsx'
import type { Clock, ListedConnection } from './connections.ts'

interface RowsProps {
  readonly connections: readonly ListedConnection[]
  readonly names: AddressNames
  readonly clock: Clock
  readonly chosen: ListedConnection | undefined
  /** `null` asks for all packets again. */
  onChoose(key: string | null): void
}

export function ConnectionRows({ connections, names, clock, chosen, onChoose }: RowsProps) {
  const texts = useTexts().journey
  if (connections.length === 0) return null
  return (
    <>
      <p class="journey-connections-title">
        <b>{texts.connections}</b>
      </p>
      <ul class="journey-connections framed" aria-label={texts.connections}>
        {connections.map((connection) => (
          <li key={connection.key}>
            <button
              type="button"
              class="row"
              aria-pressed={connection === chosen}
              onClick={() => onChoose(connection === chosen ? null : connection.key)}
            >
              <Row verdict={connection.verdict} names={names} /> <Age lastMs={connection.lastMs} clock={clock} />
            </button>
          </li>
        ))}
      </ul>
      <p class="journey-evidence">
        {chosen === undefined ? (
          <span class="dim">{texts.chooseConnection}</span>
        ) : (
          <>
            <Reported text={evidenceOf(chosen.verdict)} />{' '}
            <Button text={texts.allPackets} class="link" onClick={() => onChoose(null)} />
          </>
        )}
      </p>
    </>
  )
}

/** A row outlasts its fault. Each action of a simulation begins a new second. */
function Age({ lastMs, clock: { kind, timeMs } }: { lastMs: number; clock: Clock }) {
  const texts = useTexts().journey
  const relative = new Intl.RelativeTimeFormat(LANGUAGES[useLanguage()].tag, { numeric: 'auto' })
  const seconds = Math.max(0, Math.floor(timeMs / 1000) - Math.floor(lastMs / 1000))
  const age =
    seconds < 60
      ? relative.format(-seconds + (seconds % 5), 'second')
      : relative.format(-Math.floor(seconds / 60), 'minute')
  return <span class="dim">· {kind === 'simulation' ? texts.actionsAgo(seconds) : age}</span>
}

function evidenceOf(verdict: AssessedConnection): string {
  const { lastSeen } = verdict
  return [evidenceSentence(verdict), lastSeen && lossPlace(lastSeen)].filter(Boolean).join(' ')
}

function Row({ verdict, names }: { verdict: AssessedConnection; names: AddressNames }) {
  const texts = useTexts().journey
  const hasFault = (useContext(LatestVerdict)?.broken.length ?? 0) > 0
  // A faulty node may drop a response behind its daemon. Only TCP shows that the client has received one.
  const outcome = hasFault && verdict.outcome === 'ok' && verdict.protocol !== 'tcp' ? 'not-known' : verdict.outcome
  const sign = OUTCOME_SIGNS[outcome]
  const roundTrip = durationText(verdict.roundTripMs)
  const retransmitted = retransmittedText(verdict)
  const figures = [roundTrip && texts.roundTrip(roundTrip), retransmitted && texts.retransmitted(retransmitted)]
  return (
    <>
      <b class={sign}>
        {VERDICT_SIGNS[sign]} {texts.outcomes[outcome]}
      </b>{' '}
      <span lang="en">{connectionTitle(verdict, names)}</span>{' '}
      <span class="dim">{figures.filter(Boolean).join(' · ')}</span>
    </>
  )
}
