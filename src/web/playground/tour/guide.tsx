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
  /** True while the page waits for an answer: the next page is offered less prominently. */
  readonly isAsking?: boolean
  onTurn(index: number): void
}

export function Guide({ titles, index, picture, children, isAsking = false, onTurn }: GuideProps) {
  const { guide } = useTexts().tour
  const frame = useRef<HTMLDivElement>(null)
  const heading = useRef<HTMLHeadingElement>(null)
  const shown = useRef(index)
  // A new page is read from its heading. The first page leaves the focus where it is, for example in the tabs.
  useLayoutEffect(() => {
    if (shown.current === index) return
    shown.current = index
    // The arrow keys of the list turn pages, too, and must keep working.
    if (!document.activeElement?.matches('select')) heading.current!.focus({ preventScroll: true })
    heading.current!.parentElement!.scrollTop = 0
    if (frame.current!.getBoundingClientRect().top < 0) frame.current!.scrollIntoView()
  }, [index])
  return (
    <div ref={frame} class="guide">
      <section class="guide-words" aria-labelledby="guide-title">
        {/* biome-ignore lint/a11y/noNoninteractiveTabindex: on a phone the keyboard must be able to scroll it */}
        <div class="guide-text" tabIndex={0}>
          <h3 ref={heading} id="guide-title" tabIndex={-1}>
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
