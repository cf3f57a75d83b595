// Play, pause and step. A timer runs only while the packet is played.

import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { Slider } from '../elements.tsx'
import { useKeys } from '../hooks.ts'
import { useTexts } from '../language.tsx'

interface Player {
  readonly index: number
  readonly count: number
  readonly isPlaying: boolean
  /** Pauses. */
  moveTo(index: number): void
  /** At the last hop, begins again. */
  toggle(): void
}

interface PlayerOptions {
  readonly count: number
  readonly startAt: number
  readonly autoplay: boolean
  /** Time at each hop. */
  readonly stopMs: number
}

export function isMotionWanted(): boolean {
  return !matchMedia('(prefers-reduced-motion: reduce)').matches
}

/** Starts again whenever `subject` is another object. */
export function usePlayer(subject: unknown, { count, startAt, autoplay, stopMs }: PlayerOptions): Player {
  const last = count - 1
  // The packet plays while it is before `goal`.
  const stateAt = (index: number, goal: number) => ({ subject, index: Math.max(0, Math.min(index, last)), goal })
  const start = () => stateAt(startAt, autoplay && isMotionWanted() ? last : 0)
  const [saved, save] = useState(start)
  const { index, goal } = saved.subject === subject ? saved : start()
  const isPlaying = index < goal
  useLayoutEffect(() => {
    if (!isPlaying) return
    const timer = setTimeout(() => save(stateAt(index + 1, goal)), stopMs)
    return () => clearTimeout(timer)
  }, [subject, index, goal])
  const moveTo = (next: number) => save(stateAt(next, 0))
  const toggle = () => (isPlaying ? moveTo(index) : save(stateAt(index === last ? 0 : index + 1, last)))
  return { index, count, isPlaying, moveTo, toggle }
}

const ICONS = {
  play: 'M4 2l10 6-10 6z',
  pause: 'M3 2h4v12H3zM9 2h4v12H9z',
  previous: 'M3 2h2v12H3zM14 2v12L5 8z',
  next: 'M11 2h2v12h-2zM2 2v12l9-6z',
}

function Icon({ name }: { name: keyof typeof ICONS }) {
  return (
    <svg viewBox="0 0 16 16" aria-hidden="true">
      <path d={ICONS[name]} />
    </svg>
  )
}

interface ControlsProps {
  readonly player: Player
  /** Names the hop for a screen reader. */
  readonly position: string
  /** If false, the arrow keys are left to another slider. */
  readonly hasArrows?: boolean
  readonly children?: ComponentChildren
}

export function PlayerControls({ player, position, hasArrows = true, children }: ControlsProps) {
  const { index, count, isPlaying, moveTo, toggle } = player
  const { controls } = useTexts().map
  const steps = { previous: () => moveTo(index - 1), next: () => moveTo(index + 1) }
  useKeys({ p: toggle, ...(hasArrows && { ArrowLeft: steps.previous, ArrowRight: steps.next }) })
  const bar = useRef<HTMLDivElement>(null)
  // On a phone, the controls stick to the top of the screen, and the hosts fill the rest of it.
  const play = () => {
    const isSticky = getComputedStyle(bar.current!).position === 'sticky'
    if (isSticky && !isPlaying) bar.current!.scrollIntoView({ behavior: isMotionWanted() ? 'smooth' : 'auto' })
    toggle()
  }
  // A disabled button would lose the focus.
  const stepButton = (name: keyof typeof steps, key: string, isAtEnd: boolean) => (
    <button
      type="button"
      aria-label={controls[name]}
      title={controls[name]}
      aria-keyshortcuts={key}
      aria-disabled={isAtEnd}
      onClick={steps[name]}
    >
      <Icon name={name} />
    </button>
  )
  return (
    <div ref={bar} class="map-controls line">
      <button type="button" class="primary" aria-keyshortcuts="p" onClick={play}>
        <Icon name={isPlaying ? 'pause' : 'play'} />
        {isPlaying ? controls.pause : index === count - 1 ? controls.replay : controls.play}
      </button>
      {stepButton('previous', 'ArrowLeft', index === 0)}
      {stepButton('next', 'ArrowRight', index === count - 1)}
      <Slider aria-label={controls.slider} aria-valuetext={position} max={count - 1} value={index} onMove={moveTo} />
      {children}
    </div>
  )
}
