// An address in a picture. The values that lead to the receiving host have a colour each, wherever they stand.
import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type { BoxRow } from './box.ts'
import type { Hues } from './table-rows.ts'

export const ValueHues = createContext<Hues>(new Map())

/** A narrow box breaks it between its numbers. */
export function Value({ text }: { text: string }) {
  return (
    <code class="picture-value" data-hue={useContext(ValueHues).get(text)}>
      {text.split(/(?<=[.:/])/).flatMap((part, index) => (index === 0 ? part : [<wbr key={index} />, part]))}
    </code>
  )
}

export function Mapping({ from, to, isMatched = false }: BoxRow & { isMatched?: boolean }) {
  if (to === undefined) return <Value text={from} />
  return (
    <span class="picture-mapping text-row" aria-current={isMatched}>
      <Value text={from} />{' '}
      <span>
        →&nbsp;
        <Value text={to} />
      </span>
    </span>
  )
}
