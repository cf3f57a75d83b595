// One box of a picture: a pod, a device, a table or a lease, with its marks and with what a press on it does.

import { type ComponentChildren, createContext } from 'preact'
import { useContext, useRef } from 'preact/hooks'
import type { PathEnd } from '../../../why/hops/hop.ts'
import type { NodePart } from '../../node-verdict.ts'
import { Button } from '../elements.tsx'
import { Explained } from '../glossary/glossary.tsx'
import { useTexts } from '../language.tsx'
import type { Box, BoxRow, EditTarget } from './box.ts'
import { isSameRow } from './table-rows.ts'
import { Mapping, Value } from './value.tsx'

/** The boxes that stand out, by their ids. */
export interface PictureMarks {
  /** The packet is in this box. */
  readonly here?: string | undefined
  /** The row that the packet matches there. */
  readonly matched?: BoxRow | undefined
  readonly last?: { readonly id: string; readonly end: PathEnd } | undefined
  /** This box has written the header field that the reader has chosen. */
  readonly origin?: string | undefined
  /** The parts that doctor has found broken, by the id of a box or the name of a host. */
  readonly broken?: ReadonlyMap<string, readonly NodePart[]> | undefined
  /** Returns the function that moves the packet to a box, if the packet passes it. */
  moveTo?(id: string): (() => void) | undefined
}

export const BoxMarks = createContext<PictureMarks>({})

/** Opens the form for a target beside its box; `null` where nothing can be changed. */
export const OpenEditor = createContext<((target: EditTarget, box: Element) => void) | null>(null)

export function PartBox({ box, children }: { box: Box; children?: ComponentChildren }) {
  const { id, kind, title, note, values = [], details, rows = [], tables = [], button, target } = box
  const { picture } = useTexts()
  const { here, matched, last, origin, moveTo } = useContext(BoxMarks)
  const openEditor = useContext(OpenEditor)
  const frame = useRef<HTMLDivElement>(null)
  const titleButton = useRef<HTMLButtonElement>(null)
  const isEditable = target !== undefined && openEditor !== null
  const edit = () => {
    // A dialog returns the focus to where it was.
    titleButton.current!.focus({ preventScroll: true })
    openEditor!(target!, frame.current!)
  }
  const press = isEditable ? edit : moveTo?.(id)
  const onClick = (event: MouseEvent) => {
    event.stopPropagation()
    const isCopyingValue = (event.target as Element).matches('code') && getSelection()?.isCollapsed === false
    if (!isCopyingValue) press?.()
  }
  return (
    // biome-ignore lint/a11y: the keyboard reaches the button in the title, and moves the packet with the slider
    <div
      ref={frame}
      class="picture-box split-row"
      data-box={id}
      data-kind={kind}
      data-here={id === here}
      data-end={id === last?.id ? last.end : undefined}
      data-origin={id === origin}
      data-pressable={press !== undefined}
      onClick={press && onClick}
    >
      <b>
        {isEditable ? (
          <button
            ref={titleButton}
            type="button"
            class="picture-edit"
            aria-haspopup="dialog"
            aria-label={picture.change(title)}
          >
            {title}
            <Pencil />
          </button>
        ) : (
          <Title box={box} />
        )}
      </b>
      {values.map((value) => (
        <Value key={value} text={value} />
      ))}
      {note && (
        <span class="dim">
          <Explained text={note} />
        </span>
      )}
      {details && (
        <span class="picture-details dim">
          <Explained text={details} />
        </span>
      )}
      <BrokenMark id={id} />
      {button && <Button text={button.label} onClick={button.run} />}
      {rows.map((row, index) => (
        <Row key={index} row={row} isMatched={id === here && matched !== undefined && isSameRow(row, matched)} />
      ))}
      <PartBoxes boxes={tables} />
      {children}
    </div>
  )
}

/** The names of pods and hosts come from the cluster, and are not terms. */
function Title({ box: { kind, title } }: { box: Box }) {
  return kind === 'pod' || kind === 'lease' ? title : <Explained text={title} />
}

export function PartBoxes({ boxes }: { boxes: readonly Box[] }) {
  return boxes.map((box) => <PartBox key={box.id} box={box} />)
}

export function BrokenMark({ id }: { id: string }) {
  const { verdict, terms } = useTexts()
  const parts = useContext(BoxMarks).broken?.get(id)
  if (parts === undefined) return null
  return <strong class="picture-broken">✗ {terms.list(parts.map((part) => verdict.parts[part]))}</strong>
}

function Row({ row, isMatched }: { row: BoxRow; isMatched: boolean }) {
  const { toggle } = row
  if (toggle === undefined) return <Mapping {...row} isMatched={isMatched} />
  return (
    <button type="button" class="picture-row line" data-deleted={toggle.isDeleted} onClick={toggle.run}>
      <span class="visually-hidden">{toggle.label}</span>
      <Mapping {...row} />
    </button>
  )
}

export function Pencil() {
  return (
    <svg class="picture-pencil" viewBox="0 0 16 16" aria-hidden="true">
      <path d="M1 15l1-4.5 7-7L12.5 7l-7 7zM10 2.5L12 .5 15.5 4l-2 2z" />
    </svg>
  )
}
