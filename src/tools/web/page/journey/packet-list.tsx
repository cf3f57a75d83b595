// The recent packets, the newest first. They are radio buttons, so the list is one tab stop and arrow keys move in it.
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks'
import { hasFailed, isDamaged, type Journey } from '../../../trace/journey/journey.ts'
import { isoMicroseconds } from '../../../trace/journey/json-lines.ts'
import type { AddressNames } from '../../../trace/packet-trace.ts'
import { journeyTitle, journeyVerdictText } from '../../../trace/view/journey-text.ts'
import { Reported, useTexts } from '../language.tsx'

interface ListProps {
  readonly names: AddressNames
  readonly shown: Journey | null
  onChoose(journey: Journey): void
}

/** Stays the same while a journey gains traces. */
export function journeyKey({ traces: [{ node, direction, id, timeNs }] }: Journey): string {
  return `${node.name} ${direction} ${id} ${timeNs}`
}

export function PacketList({ journeys, ...list }: ListProps & { journeys: readonly Journey[] }) {
  const { recent } = useTexts().journey
  const frame = useRef<HTMLDivElement>(null)
  useLayoutEffect(() => revealChecked(frame.current!), [list.shown])
  return (
    <div ref={frame} class="journey-list framed" role="radiogroup" aria-label={recent}>
      {journeys.toReversed().map((journey) => (
        <PacketRow key={journeyKey(journey)} journey={journey} {...list} />
      ))}
    </div>
  )
}

/** The map above the list has dozens of tab stops. */
export function focusPacketList(): void {
  const list = document.querySelector('.journey-list')!
  list.querySelector<HTMLElement>(list.querySelector(':checked') ? ':checked' : 'input')?.focus()
}

/** Scrolls the list alone; `scrollIntoView` would also move the page with every new packet. */
function revealChecked(list: HTMLElement): void {
  const row = list.querySelector<HTMLElement>('label:has(:checked)')
  if (row === null) return
  const least = row.offsetTop + row.offsetHeight - list.clientHeight
  if (list.scrollTop < least || list.scrollTop > row.offsetTop) list.scrollTop = least
}

function PacketRow({ journey, names, shown, onChoose }: ListProps & { journey: Journey }) {
  const words = useTexts().engine.trace
  // A title takes a dissection, and the list is rendered for every new packet.
  const title = useMemo(() => journeyTitle(journey, names, words), [journey, names.size, words])
  const time = isoMicroseconds(journey.traces[0].timeNs)
  return (
    <label>
      <input type="radio" name="packet" checked={journey === shown} onClick={() => onChoose(journey)} />
      <time class="dim">{time.slice(11, 23)}Z</time>
      <span>
        <Reported text={title} />
      </span>
      <EndMark journey={journey} names={names} />
    </label>
  )
}

export function EndMark({ journey, names }: { journey: Journey; names: AddressNames }) {
  const words = useTexts().engine.trace
  const isBad = hasFailed(journey) || isDamaged(journey)
  // A packet that a daemon passes on gets no check mark, because the kernel may still drop it.
  const sign = { delivered: isBad ? '✗' : '→', sent: '→', dropped: '✗', lost: '✗', incomplete: '?' }[journey.verdict]
  return (
    <b class={isBad ? 'bad' : undefined}>
      {sign} {journeyVerdictText(journey, names, words)}
    </b>
  )
}
