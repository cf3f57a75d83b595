// The frame of the tour and of the lease story: a picture, and beside it the words of one page among several.
import './guide.css'
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { Button } from '../../../tools/web/page/elements.tsx'
import { useTexts } from '../../../tools/web/page/language.tsx'

interface GuideProps {
  /** Of all pages. */
  readonly titles: readonly string[]
  readonly index: number
  readonly picture: ComponentChildren
  readonly children: ComponentChildren
  /** Takes the place of Next, so that one button leads through all pages. */
  readonly action?: { readonly label: string; run(): void } | undefined
  /** False leaves out Back and the list of pages. */
  readonly showsPages?: boolean
  onTurn(index: number): void
}

export function Guide({ titles, index, picture, children, action, showsPages = true, onTurn }: GuideProps) {
  const { guide } = useTexts().tour
  const frame = useRef<HTMLDivElement>(null)
  const heading = useRef<HTMLHeadingElement>(null)
  const shownIndex = useRef(index)
  // A new page is read from its heading. The first page leaves the focus where it is, for example in the tabs.
  useLayoutEffect(() => {
    if (shownIndex.current === index) return
    shownIndex.current = index
    // The arrow keys of the list turn pages, too, and must keep working.
    if (!document.activeElement?.matches('select')) heading.current!.focus({ preventScroll: true })
    if (frame.current!.getBoundingClientRect().top < 0) frame.current!.scrollIntoView()
  }, [index])
  return (
    <div ref={frame} class="guide">
      <section class="guide-words column" aria-labelledby="guide-title">
        <div class="guide-text">
          <h3 ref={heading} id="guide-title" tabIndex={-1}>
            {titles[index]}
          </h3>
          {children}
        </div>
        <nav class="guide-turn row" aria-label={guide.pages}>
          <Button
            text={action?.label ?? guide.next}
            class="guide-next primary"
            disabled={action === undefined && index === titles.length - 1}
            onClick={action?.run ?? (() => onTurn(index + 1))}
          />
          {showsPages && (
            <>
              <Button text={guide.previous} disabled={index === 0} onClick={() => onTurn(index - 1)} />
              <select
                aria-label={guide.page}
                value={index}
                onChange={(event) => onTurn(event.currentTarget.selectedIndex)}
              >
                {titles.map((title, other) => (
                  <option key={title} value={other}>
                    {other + 1}/{titles.length} {title}
                  </option>
                ))}
              </select>
            </>
          )}
        </nav>
      </section>
      <div class="guide-picture">{picture}</div>
    </div>
  )
}
