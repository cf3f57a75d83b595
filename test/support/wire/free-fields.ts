// Makes the frames of two VTEPs comparable byte by byte.
import { describeLayers } from '../../../dataplane/index.ts'
import { hexOf } from '../../../dataplane/wire/field.ts'

/** Fields of the outer headers that a sender may choose, and the checksums over them. */
const FREE: readonly (readonly [layer: string, name: string])[] = [
  ['IPv4', 'identification'],
  ['IPv4', 'checksum'],
  ['UDP', 'sourcePort'],
  ['UDP', 'checksum'],
]

export const notesOf = (frame: Uint8Array) => describeLayers(frame, 0, frame.length, 'ethernet')

/** The frame with its free outer fields blanked. */
export function withoutFreeFields(frame: Uint8Array): string {
  const copy = frame.slice()
  const notes = notesOf(frame)
  for (const [layer, name] of FREE) {
    const outer = notes.find((note) => note.layer === layer && note.name === name)
    if (outer === undefined) throw new Error(`no ${layer} ${name} in the frame`)
    copy.fill(0, outer.at, outer.at + outer.length)
  }
  return hexOf(copy, ' ')
}
