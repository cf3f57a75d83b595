// One stop in words: what decides there, what it changes, the row that matched, and the command that shows it.

import { type Death, type Match, PATH_DEATHS, type Stop, type StopDecision } from '../../../tools/why/way/stop.ts'
import { commandFor } from '../../way/lookup.ts'
import type { Network } from '../../way/network.ts'
import type { Way } from '../../way/trip.ts'
import { useIsWhyOff } from '../hooks.ts'
import { Prose, Reported, useLanguage, useTexts } from '../language.tsx'
import { commandAt } from './commands.ts'
import { compareHeaders, hasNewMacs, ttlChange } from './header-changes.ts'
import { useHeaderName } from './headers.tsx'

/** Rows of a table that are shown around the lit one. */
const MAX_ROWS = 5

/** The table that has no row for a packet, by the cause of its drop. */
const MISSES: Partial<Record<Death, Match['table']>> = {
  'no-route': 'routes',
  unroutable: 'routes',
  'no-fdb-entry': 'fdb',
}

export function StopCard({ network, way, index }: { network: Network; way: Way; index: number }) {
  const { map } = useTexts()
  const stop = way.stops[index]!
  const titleOf = useStopTitle()
  const isWhyOff = useIsWhyOff()
  return (
    <section class="map-stop" aria-label={map.stopLabel} data-dropped={stop.decision.kind === 'drop'}>
      <div aria-live="polite" aria-atomic="true">
        <h3>
          <span class="dim">
            {index + 1}/{way.stops.length}
          </span>{' '}
          {titleOf(stop)}
        </h3>
        <p class="map-sentence">
          <Sentence stop={stop} />
          {way.end === 'out-of-sight' && index === way.stops.length - 1 && ` ${map.outOfSight}`}
        </p>
        <Changes stop={stop} before={way.stops[index - 1]} />
      </div>
      {!(isWhyOff && isOnPath(stop.decision)) && <Terminal network={network} stop={stop} />}
      <p class="map-origin" data-observed={stop.evidence === 'observed'}>
        {stop.evidence === 'observed' ? map.observed : map.derived}
      </p>
    </section>
  )
}

/** Returns the function that names a stop: `host1 · routing table`. */
export function useStopTitle(): (stop: Stop) => string {
  const { places } = useTexts().map
  return ({ place, host, pod, device, side }) => {
    if (side === 'between') return places[place]
    if (place === 'pod') return `${host} · ${pod}`
    return `${host} · ${place === 'veth' ? places.veth : (device ?? places[place])}`
  }
}

export function Sentence({ stop: { decision, space } }: { stop: Stop }) {
  const { map, engine } = useTexts()
  const language = useLanguage()
  const isWhyOff = useIsWhyOff()
  if (decision.kind === 'unknown') return <Reported text={decision.translations?.[language] ?? decision.detail} />
  if (decision.kind !== 'drop') {
    const sentenceOf = map.decisions[decision.kind] as (values: StopDecision) => string
    return <Prose text={sentenceOf(decision)} />
  }
  const { reason, detail } = isWhyOff && isOnPath(decision) ? ({ reason: 'other', detail: '' } as const) : decision
  // The kernel drops for some of the same causes as the engine, but does not count them by name.
  const counter = space === 'userspace' && !isOnPath(decision) ? reason : ''
  const causes = { ...engine.trace.dropReasons, ...map.deaths }
  return (
    <>
      <Prose text={map.dropped(causes[reason], counter)} />{' '}
      {detail !== '' && !isWhyOff && (
        <small class="map-detail-text">
          <Reported text={decision.translations?.[language] ?? detail} />
        </small>
      )}
    </>
  )
}

/** True for a drop outside an engine, whose cause only Why tells. */
function isOnPath(decision: StopDecision): boolean {
  return decision.kind === 'drop' && PATH_DEATHS.some((death) => death === decision.reason)
}

function Changes({ stop, before }: { stop: Stop; before: Stop | undefined }) {
  const { packet } = useTexts().map
  const nameOf = useHeaderName()
  const { present, removed } = compareHeaders(stop.headers, before?.headers)
  const added = present.filter(({ isAdded }) => isAdded)
  const marks = present.flatMap((shown) => {
    const ttl = ttlChange(shown)
    if (ttl !== null) return `TTL ${ttl.join(' → ')}`
    return hasNewMacs(shown) ? packet.newMacs : []
  })
  return (
    <p class="map-changes">
      {removed.map((shown) => (
        <del key={shown.key} data-tone={shown.tone}>
          − {nameOf(shown)}
        </del>
      ))}
      {added.map((shown) => (
        <ins key={shown.key} data-tone={shown.tone}>
          + {nameOf(shown)}
        </ins>
      ))}
      {[...new Set(marks)].map((mark) => (
        <mark key={mark}>{mark}</mark>
      ))}
    </p>
  )
}

/** The command, and below it the table in the form of `ip` and `bridge`. */
function Terminal({ network, stop }: { network: Network; stop: Stop }) {
  const { map } = useTexts()
  const matches = tableAt(network, stop)
  const sample = stop.match ?? matches[0]
  const command = sample ? commandFor(sample) : commandAt(stop)
  const rows = [...new Set(matches.map(({ row }) => rowText(row)))]
  const lit = stop.match && rowText(stop.match.row)
  const first = Math.max(0, Math.min(rows.indexOf(lit ?? '') - 2, rows.length - MAX_ROWS))
  if (command === null && rows.length === 0) return null
  return (
    <div class="map-terminal">
      {command !== null && (
        <div>
          <span class="map-prompt">{stop.place === 'pod' ? stop.pod : stop.host}#</span> <code>{command}</code>
        </div>
      )}
      {sample?.row.holder === 'engine' && network.backend === 'vxlan' && (
        <div class="map-comment">
          # {map.onKernel} <code>{commandFor({ ...sample, row: { ...sample.row, holder: 'kernel' } } as Match)}</code>
        </div>
      )}
      {(sample?.row.holder === 'wireguard' || (sample?.row.holder === 'engine' && network.backend !== 'vxlan')) && (
        <div class="map-comment"># {map.asRoutes}</div>
      )}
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
    </div>
  )
}

/** Returns the rows of the table that decides at a stop; empty if none does. */
function tableAt({ hosts, router }: Network, { match, place, host, pod, space, decision }: Stop): Match[] {
  const table = match?.table ?? (decision.kind === 'drop' ? MISSES[decision.reason] : undefined)
  if (table === undefined) return []
  const owner = hosts.find(({ name }) => name === host)
  const stack = place === 'pod' ? owner?.pods.find(({ name }) => name === pod) : (owner ?? router)
  const rows: readonly Match['row'][] = (table === 'fdb' ? owner?.fdb : stack?.[table]) ?? []
  // A cloud may have a routing table for each link, and a host has an ARP table and an FDB for each device.
  const scopeOf = (row: Match['row']) => ('subnet' in row ? row.fromLink : row.device)
  const isListed = (row: Match['row']) =>
    match === null
      ? (row.holder === 'engine') === (space === 'userspace')
      : row.holder === match.row.holder && scopeOf(row) === scopeOf(match.row)
  return [...rows.filter(isListed).map((row) => ({ table, row }) as Match), ...(match ? [match] : [])]
}

function rowText(row: Match['row']): string {
  if ('destination' in row) return `${row.mac} dst ${row.destination}`
  if ('address' in row) return `${row.address} lladdr ${row.mac}`
  const subnet = row.subnet.endsWith('/0') ? 'default' : row.subnet
  if (row.type !== undefined) return `${row.type} ${subnet}`
  return `${subnet}${row.via === null ? '' : ` via ${row.via}`}${row.device === '' ? '' : ` dev ${row.device}`}`
}
