// One hop in words: what decides there, what it changes, the row that matched, and the command that shows it.

import { useContext, useState } from 'preact/hooks'
import { type Detail, type HopDecision, PATH_DROP_CAUSES, type PathHop } from '../../../why/hops/hop.ts'
import type { Network } from '../../path/network.ts'
import type { PacketLeg } from '../../path/trip.ts'
import { Button } from '../elements.tsx'
import { Explained } from '../glossary/glossary.tsx'
import { IsExercise, useIsWhyOff } from '../hooks.ts'
import { Prose, Reported, useLanguage, useTexts } from '../language.tsx'
import { envelopeTitle } from '../picture/header-fields.ts'
import { ViewLinks } from '../view-links.tsx'
import type { ShownHeader } from './header-changes.ts'
import { compareHeaders, hasNewMacs, ttlChange } from './header-changes.ts'
import { isAtFirewall } from './map-plan.ts'
import { terminalAt } from './terminal.ts'

/** Rows of a table that are shown around the lit one. */
const MAX_ROWS = 5

export const END_SIGNS: Readonly<Record<PacketLeg['end'], string>> = {
  delivered: '✓',
  dropped: '✗',
  'out-of-sight': '?',
}

/** Has two parts, which the map places apart: the words, and the terminal. */
export function HopCard({ network, way, index }: { network: Network; way: PacketLeg; index: number }) {
  const { map } = useTexts()
  const stop = way.stops[index]!
  const titleOf = useHopTitle()
  const isWhyOff = useIsWhyOff()
  const end = index === way.stops.length - 1 ? way.end : undefined
  const [askedAbout, setAskedAbout] = useState<PacketLeg>()
  const hidesCause = useContext(IsExercise) && end === 'dropped' && askedAbout !== way
  return (
    <>
      <section class="map-stop" aria-label={map.stopLabel} data-end={end}>
        <div class="text-row" aria-live="polite" aria-atomic="true">
          <h3>
            <span class="dim">
              {index + 1}/{way.stops.length}
            </span>{' '}
            {titleOf(stop)}
          </h3>
          <Changes stop={stop} before={way.stops[index - 1]} />
          <p class="map-origin dim" data-evidence={stop.evidence}>
            {stop.evidence === 'derived' && way.journey !== null ? map.derivedOfRecorded : map.evidence[stop.evidence]}
          </p>
          <p class="map-sentence">{hidesCause ? <strong>{map.droppedHere}</strong> : <Sentence stop={stop} />}</p>
          {end === 'out-of-sight' && stop.evidence !== 'unknown' && <p class="map-beyond">{map.outOfSight}</p>}
        </div>
        {hidesCause && !isWhyOff && <Button text={map.showCause} onClick={() => setAskedAbout(way)} />}
      </section>
      <div class="map-proof">
        {!hidesCause && !isAtFirewall(stop) && !(isWhyOff && isOnPath(stop.decision)) && (
          <Terminal network={network} stop={stop} />
        )}
        {stop.match !== null && !isAtFirewall(stop) && stop.pod === null && stop.side !== 'between' && (
          <ViewLinks views={['tables']} host={stop.host} />
        )}
      </div>
    </>
  )
}

/** Returns the function that names a hop: `host1 · routing table`. */
export function useHopTitle(): (stop: PathHop) => string {
  const { map, verdict } = useTexts()
  const { places } = map
  return (stop) => {
    const { place, host, pod, device, side } = stop
    if (isAtFirewall(stop)) return `${host} · ${verdict.firewall}`
    if (side === 'between') return places[place]
    if (place === 'pod') return `${host} · ${pod}`
    return `${host} · ${place === 'veth' ? places.veth : (device ?? places[place])}`
  }
}

export function Sentence({ stop: { decision, space } }: { stop: PathHop }) {
  const { map, engine } = useTexts()
  const isWhyOff = useIsWhyOff()
  if (decision.kind === 'unknown') return <Ending text={map.unknown} cause={decision} />
  if (decision.kind !== 'drop') {
    const sentenceOf = map.decisions[decision.kind] as (values: HopDecision) => string
    return <Prose text={sentenceOf(decision)} Part={Explained} />
  }
  const reason = isWhyOff && isOnPath(decision) ? 'other' : decision.reason
  // The kernel drops for some of the same causes as the engine, but does not count them by name.
  const counter = space === 'userspace' && !isOnPath(decision) ? reason : ''
  const causes = { ...engine.trace.dropReasons, ...map.deaths }
  return <Ending text={map.dropped(causes[reason], counter)} cause={decision} />
}

function Ending({ text, cause: { detail, translations } }: { text: string; cause: Detail }) {
  const language = useLanguage()
  const isWhyOff = useIsWhyOff()
  return (
    <>
      <strong>
        <Prose text={text} Part={Explained} />
      </strong>{' '}
      {detail !== '' && !isWhyOff && (
        <small class="map-detail-text dim">
          <Reported text={translations?.[language] ?? detail} />
        </small>
      )}
    </>
  )
}

/** True for a drop outside an engine, whose cause only Why tells. */
function isOnPath(decision: HopDecision): boolean {
  return decision.kind === 'drop' && PATH_DROP_CAUSES.some((death) => death === decision.reason)
}

function Changes({ stop, before }: { stop: PathHop; before: PathHop | undefined }) {
  const texts = useTexts()
  const { present, removed } = compareHeaders(stop.headers, before?.headers)
  const added = present.filter(({ isAdded }) => isAdded)
  const marks = present.flatMap((shown) => {
    const ttl = ttlChange(shown)
    if (ttl !== null) return `TTL ${ttl.join(' → ')}`
    return hasNewMacs(shown) ? texts.map.newMacs : []
  })
  const listed = (headers: readonly ShownHeader[], Tag: 'del' | 'ins', sign: string) =>
    headers.map(({ key, header }) => (
      <Tag key={key} data-part={header.part}>
        {sign} {envelopeTitle(header, texts)}
      </Tag>
    ))
  return (
    <p class="map-changes row">
      {listed(removed, 'del', '−')}
      {listed(added, 'ins', '+')}
      {[...new Set(marks)].map((mark) => (
        <mark key={mark}>{mark}</mark>
      ))}
    </p>
  )
}

/** The command, and below it the table in the form of `ip` and `bridge`. */
function Terminal({ network, stop }: { network: Network; stop: PathHop }) {
  const { map } = useTexts()
  const terminal = terminalAt(network, stop)
  if (terminal === null) return null
  const { member, command, rows, lit, kernelCommand } = terminal
  const first = Math.max(0, Math.min(rows.indexOf(lit ?? '') - 2, rows.length - MAX_ROWS))
  return (
    <div class="map-terminal">
      {command !== null && (
        <div>
          <span class="map-prompt">{member}#</span> <code>{command}</code>
        </div>
      )}
      {terminal.areOfPeers && <div class="map-comment"># {map.asRoutes}</div>}
      {rows.length > 0 && (
        <ul aria-label={map.rowsLabel}>
          {first > 0 && <li>…</li>}
          {rows.slice(first, first + MAX_ROWS).map((row) => (
            <li key={row} aria-current={row === lit}>
              {row}
            </li>
          ))}
          {first + MAX_ROWS < rows.length && <li>…</li>}
          {lit === null && <li class="map-miss">✗ {map.noRow}</li>}
        </ul>
      )}
      {kernelCommand !== null && (
        <div class="map-comment">
          # {map.onKernel} <code>{kernelCommand}</code>
        </div>
      )}
    </div>
  )
}
