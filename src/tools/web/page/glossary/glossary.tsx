// Terms that show their meaning when the reader points at them, focuses them or taps them.
import './glossary.css'
import { type ComponentChildren, createContext } from 'preact'
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { useKeys } from '../hooks.ts'
import { Prose, useTexts } from '../language.tsx'
import { findTerms, type TermName } from './find-terms.ts'

const TIP_ID = 'term-tip'
/** The distance of the tip from its term, and from the edges of the window. */
const GAP_PX = 6

interface ShownTerm {
  readonly name: TermName
  readonly element: Element
}

/** `null` where terms stay plain text: the tour explains them itself, and a press on a box of the playground edits it. */
const ShowTerm = createContext<((term: ShownTerm | null) => void) | null>(null)

/** Turns on {@link Explained} for its children, which share one tip. */
export function WithGlossary({ children }: { children: ComponentChildren }) {
  const [shown, show] = useState<ShownTerm | null>(null)
  return (
    <ShowTerm.Provider value={show}>
      {children}
      {shown && <Tip key={shown.name} term={shown} onClose={() => show(null)} />}
    </ShowTerm.Provider>
  )
}

/** Shows a text, and underlines the terms of the glossary in it. */
export function Explained({ text }: { text: string }) {
  const { terms } = useTexts().glossary
  if (useContext(ShowTerm) === null) return text
  return findTerms(text, terms).map(({ text, term }, index) =>
    term === undefined ? text : <Term key={`${index} ${term}`} name={term} text={text} />,
  )
}

function Term({ name, text }: { name: TermName; text: string }) {
  const show = useContext(ShowTerm)!
  const open = (event: Event) => show({ name, element: event.currentTarget as Element })
  const close = () => show(null)
  // Only a mouse points. A finger also enters when it scrolls, and leaves as soon as it is lifted.
  const enter = (event: PointerEvent) => {
    if (event.pointerType === 'mouse') open(event)
  }
  const leave = (event: PointerEvent) => {
    if (event.pointerType === 'mouse') close()
  }
  return (
    // biome-ignore lint/a11y: the keyboard opens the tip by the focus, and a button would suggest an action
    <span
      class="term"
      // biome-ignore lint/a11y/noNoninteractiveTabindex: the focus opens the tip
      tabIndex={0}
      aria-describedby={TIP_ID}
      onPointerEnter={enter}
      onPointerLeave={leave}
      onFocus={open}
      onBlur={close}
      onClick={open}
    >
      {text}
    </span>
  )
}

function Tip({ term: { name, element }, onClose }: { term: ShownTerm; onClose(): void }) {
  const { terms } = useTexts().glossary
  const tip = useRef<HTMLDivElement>(null)
  useKeys({ Escape: onClose })
  useLayoutEffect(() => {
    const listening = new AbortController()
    addEventListener('pointerdown', onClose, { signal: listening.signal })
    // A step of the packet may move the term, or remove it without any event.
    const follow = () => (element.isConnected ? placeBeside(tip.current!, element) : onClose())
    const changes = new MutationObserver(follow)
    changes.observe(tip.current!.parentElement!, { childList: true, characterData: true, subtree: true })
    addEventListener('resize', follow, { signal: listening.signal })
    follow()
    return () => {
      listening.abort()
      changes.disconnect()
    }
  }, [element])
  return (
    <div ref={tip} id={TIP_ID} class="term-tip" role="tooltip">
      <Prose text={terms[name].meaning} />
    </div>
  )
}

/** Puts the tip above the term, where a finger does not cover it, or else below. */
function placeBeside(tip: HTMLElement, term: Element): void {
  const { left, top, bottom } = term.getBoundingClientRect()
  const maxLeft = document.documentElement.clientWidth - tip.offsetWidth - GAP_PX
  const above = top - tip.offsetHeight - GAP_PX
  tip.style.left = `${scrollX + Math.max(GAP_PX, Math.min(left, maxLeft))}px`
  tip.style.top = `${scrollY + (above >= 0 ? above : bottom + GAP_PX)}px`
  tip.style.visibility = 'visible'
}
