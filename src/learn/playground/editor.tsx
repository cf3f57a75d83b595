// The dialog that opens beside a pressed part of the map, with the form that changes this part.

import type { ComponentChildren } from 'preact'
import { useCallback, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { Button } from '../../tools/web/page/elements.tsx'
import { useTexts } from '../../tools/web/page/language.tsx'
import type { EditTarget } from '../../tools/web/page/picture/box.ts'
import { OpenEditor } from '../../tools/web/page/picture/part-box.tsx'
import { ChangeForm } from './changes.tsx'
import type { Session } from './session.ts'

/** Between the dialog and its box or the edge of the window, pixels. */
const MARGIN = 8

interface Pressed {
  readonly target: EditTarget
  readonly box: Element
}

/** Lets the pictures among its children change the cluster of the session. */
export function WithEditor({ session, children }: { session: Session; children: ComponentChildren }) {
  const [pressed, setPressed] = useState<Pressed | null>(null)
  const open = useCallback((target: EditTarget, box: Element) => setPressed({ target, box }), [])
  return (
    <OpenEditor.Provider value={open}>
      {children}
      {pressed && <Editor session={session} {...pressed} onClose={() => setPressed(null)} />}
    </OpenEditor.Provider>
  )
}

function Editor({ session, target, box, onClose }: Pressed & { session: Session; onClose(): void }) {
  const { playground } = useTexts()
  const dialog = useRef<HTMLDialogElement>(null)
  const close = () => {
    dialog.current?.close()
    onClose()
  }
  useLayoutEffect(() => {
    const element = dialog.current!
    element.showModal()
    // An error message makes the dialog taller.
    const observer = new ResizeObserver(() => placeBeside(element, box))
    observer.observe(element)
    return () => observer.disconnect()
  }, [box])
  // A change ends the dialog. So does another link, whose cluster may not have the target.
  useLayoutEffect(() => session.subscribe(close), [session])
  // The content fills the dialog, so only a press on the backdrop has the dialog as its target.
  const closeOnBackdrop = (event: MouseEvent) => {
    if (event.target !== dialog.current) return
    // The press must not take the focus from the box to which it returns.
    event.preventDefault()
    close()
  }
  return (
    <dialog
      ref={dialog}
      class="play-editor"
      aria-labelledby="editor-title"
      onClose={onClose}
      onMouseDown={closeOnBackdrop}
    >
      <div class="play">
        <ChangeForm session={session} target={target} />
        <Button text="×" class="play-close" aria-label={playground.close} onClick={close} />
      </div>
    </dialog>
  )
}

/** Puts the dialog below the box if it fits there, and otherwise above it. */
function placeBeside(dialog: HTMLDialogElement, box: Element): void {
  const { left, width, top, bottom } = box.getBoundingClientRect()
  const { offsetWidth, offsetHeight } = dialog
  const { clientWidth, clientHeight } = document.documentElement
  const fitsBelow = bottom + offsetHeight + 2 * MARGIN <= clientHeight
  const within = (position: number, room: number) => `${Math.max(MARGIN, Math.min(position, room - MARGIN))}px`
  dialog.style.left = within(left + (width - offsetWidth) / 2, clientWidth - offsetWidth)
  dialog.style.top = within(fitsBelow ? bottom + MARGIN : top - MARGIN - offsetHeight, clientHeight - offsetHeight)
}
