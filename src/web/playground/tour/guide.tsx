// The frame of the tour and of the lease story: a picture, and beside it the words of one page among several.
import './guide.css'
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { setHash, useHash } from '../../page/hooks.ts'
import { useTexts } from '../../page/language.tsx'

/** Returns the index of the page that the URL hash names under `key`, where it counts from 1, and its setter. */
export function usePageNumber(key: string, count: number): [number, (index: number) => void] {
  const index = Number(useHash().get(key)) - 1
  const isValid = Number.isInteger(index) && index >= 0 && index < count
  return [isValid ? index : 0, (next) => setHash({ [key]: `${next + 1}` })]
}

interface GuideProps {
  /** Of all pages. */
  readonly titles: readonly string[]
  readonly index: number
  readonly picture: ComponentChildren
  readonly children: ComponentChildren
  /** True while the page waits for a prediction. Afterwards `children` have an element of the class `guide-answer`. */
  readonly isAsking?: boolean
  onTurn(index: number): void
}

export function Guide({ titles, index, picture, children, isAsking = false, onTurn }: GuideProps) {
  const { guide } = useTexts().tour
  const frame = useRef<HTMLDivElement>(null)
  const text = useRef<HTMLDivElement>(null)
  const shown = useRef({ index, isAsking })
  // A new page is read from its heading, and an answer replaces the button that had the focus. The first page leaves the
  // focus where it is, for example in the tabs.
  useLayoutEffect(() => {
    const before = shown.current
    shown.current = { index, isAsking }
    if (before.index === index && before.isAsking === isAsking) return
    const start = text.current!.querySelector<HTMLElement>(before.index === index ? '.guide-answer' : 'h3')!
    // The arrow keys of the list turn pages, too, and must keep working.
    if (!document.activeElement?.matches('select')) start.focus({ preventScroll: true })
    text.current!.scrollTop = 0
    const isStacked = getComputedStyle(frame.current!).flexDirection !== 'row'
    if (isStacked || frame.current!.getBoundingClientRect().top < 0) frame.current!.scrollIntoView()
  }, [index, isAsking])
  return (
    <div ref={frame} class="guide">
      <section class="guide-words" aria-labelledby="guide-title">
        {/* biome-ignore lint/a11y/noNoninteractiveTabindex: on a phone the keyboard must be able to scroll it */}
        <div ref={text} class="guide-text" tabIndex={0}>
          <h3 id="guide-title" tabIndex={-1}>
            {titles[index]}
          </h3>
          {children}
        </div>
        <nav class="guide-turn" aria-label={guide.pages}>
          <button type="button" disabled={index === 0} onClick={() => onTurn(index - 1)}>
            {guide.previous}
          </button>
          <select aria-label={guide.page} value={index} onChange={(event) => onTurn(event.currentTarget.selectedIndex)}>
            {titles.map((title, other) => (
              <option key={title} value={other}>
                {other + 1}/{titles.length} {title}
              </option>
            ))}
          </select>
          <button
            type="button"
            class={isAsking ? 'guide-next' : 'guide-next primary'}
            disabled={index === titles.length - 1}
            onClick={() => onTurn(index + 1)}
          >
            {guide.next}
          </button>
        </nav>
      </section>
      <div class="guide-picture">{picture}</div>
    </div>
  )
}
