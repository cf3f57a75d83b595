// The last picture of the tour, made to be printed: from the lease of host2 through three rows to the headers.

import { useTexts } from '../../page/language.tsx'
import { Envelopes } from '../../page/picture/envelopes.tsx'
import { Mapping, Value } from '../../page/picture/value.tsx'
import { plainFaces } from './built-plan.ts'
import { planTour } from './tour-hops.ts'

export function Summary() {
  const texts = useTexts()
  const { summary } = texts.tour
  const { finished, values, headers } = planTour()
  const { subnet, mac, publicIp } = finished.leases[1]!
  const rows = [
    { words: summary.route, from: subnet, to: values.nextHop },
    { words: summary.arp, from: values.nextHop, to: mac },
    { words: summary.fdb, from: mac, to: publicIp },
  ]
  return (
    <ol class="tour-summary">
      <li>
        <b>{summary.lease.title}</b>
        <span class="tour-lease">
          <Value text={subnet} /> <Value text={mac} /> <Value text={publicIp} />
        </span>
        <span class="dim">{summary.lease.text}</span>
      </li>
      {rows.map(({ words, from, to }) => (
        <li key={words.title}>
          <b>{words.title}</b>
          <Mapping from={from} to={to} />
          <span class="dim">{words.text}</span>
        </li>
      ))}
      <li>
        <b>{summary.packet}</b>
        <Envelopes faces={plainFaces(headers, texts)} />
      </li>
    </ol>
  )
}
