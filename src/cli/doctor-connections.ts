// Renders doctor's connections as one short table.
import { table } from '../base/table.ts'
import { paint, type Terminal } from '../base/terminal.ts'
import { escapeControls, namedFew } from '../base/text.ts'
import type { ConnectionRow } from '../tools/doctor/connection.ts'

const RESULTS: Readonly<Record<ConnectionRow['result'], string>> = {
  works: 'works',
  fails: 'fails',
  denied: 'denied',
  unknown: 'not known',
  'not-checked': 'not checked',
}
const MAX_DESTINATIONS = 8

/** Connections from the same side with the same result share a line. The findings have the causes of failures. */
export function connectionsText(connections: readonly ConnectionRow[], terminal: Terminal): string {
  if (connections.length === 0) return ''
  const lines = new Map<string, { from: string; destinations: Set<string>; result: string }>()
  for (const connection of connections) {
    const from = sourceOf(connection)
    const result = resultOf(connection, terminal)
    const line = lines.get(from + result) ?? { from, destinations: new Set(), result }
    line.destinations.add(escapeControls(destinationOf(connection)))
    lines.set(from + result, line)
  }
  const rows = [...lines.values()].map(({ from, destinations, result }) => [
    escapeControls(from),
    namedFew([...destinations], MAX_DESTINATIONS),
    result,
  ])
  return table(['FROM', { title: 'TO', wrap: true }, { title: 'CONNECTION', wrap: true }], rows, terminal)
}

function sourceOf({ path, bridge, from, destination }: ConnectionRow): string {
  const isFromPods = bridge !== null && path !== 'host' && path !== 'published'
  return (isFromPods ? `pod on ${bridge}` : from) + (destination?.includes(':') ? ', IPv6' : '')
}

function destinationOf({ path, bridge, to, result }: ConnectionRow): string {
  const pod = result === 'works' ? 'local pod' : to
  const byPath = { gateway: 'gateway', pod, host: `pod on ${bridge}`, peer: to, dns: 'DNS', api: 'API', published: to }
  return byPath[path]
}

function resultOf({ result, reason }: ConnectionRow, terminal: Terminal): string {
  if (result === 'fails') return paint('bold', RESULTS.fails, terminal)
  if (reason === null) return RESULTS[result]
  return `${RESULTS[result]}${result === 'works' ? '' : ':'} ${escapeControls(reason)}`
}
