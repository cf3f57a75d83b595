// Steps through the pcap stream of a tap, and makes no object for a record. The general reader of captures makes several,
// which cost more than the verdict.

import type { Layer } from '../../../dataplane/index.ts'
import { viewOf } from '../../base/bytes.ts'
import { LINK_LAYERS } from '../capture/capture-format.ts'
import { frameLayout } from '../capture/dissect/dissect.ts'
import {
  CAPTURED_LENGTH_AT,
  FILE_HEADER_BYTES,
  LINK_TYPE_AT,
  MICROSECONDS_MAGIC,
  RECORD_HEADER_BYTES,
  TICKS_AT,
  WIRE_LENGTH_AT,
} from '../capture/pcap-reader.ts'
import type { FrameLayout } from '../capture/values/layout.ts'
import { usualLayoutAt } from '../capture/values/usual-layout.ts'

export class RecordCursor {
  /** The first header of all frames. */
  first: Layer = 'data'
  /** Of the record, milliseconds since 1970. */
  timeMs = 0
  #bytes: Uint8Array = new Uint8Array(0)
  #view = viewOf(this.#bytes)
  #hasFileHeader = false
  #littleEndian = true
  #at = 0
  #end = 0

  /** Call it when `advance` has returned false. */
  append(chunk: Uint8Array): void {
    const rest = this.#bytes.subarray(this.#end)
    this.#bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    this.#view = viewOf(this.#bytes)
    this.#end = 0
    if (this.#hasFileHeader || this.#bytes.length < FILE_HEADER_BYTES) return
    this.#littleEndian = this.#view.getUint32(0, true) === MICROSECONDS_MAGIC
    if (this.#uint32(0) !== MICROSECONDS_MAGIC) throw new Error('the capture is not in the pcap format')
    this.first = LINK_LAYERS[this.#uint32(LINK_TYPE_AT)] ?? 'data'
    this.#hasFileHeader = true
    this.#end = FILE_HEADER_BYTES
  }

  /** Moves to the next record. Returns false if its bytes have not all come yet. */
  advance(): boolean {
    const frameAt = this.#end + RECORD_HEADER_BYTES
    if (!this.#hasFileHeader || frameAt > this.#bytes.length) return false
    const end = frameAt + this.#uint32(this.#end + CAPTURED_LENGTH_AT)
    if (end > this.#bytes.length) return false
    this.#at = this.#end
    this.#end = end
    this.timeMs = 1000 * this.#uint32(this.#at) + this.#uint32(this.#at + TICKS_AT) / 1000
    return true
  }

  /** The captured bytes of the frame are `view[frameAt, frameEnd)`. */
  get view(): DataView {
    return this.#view
  }

  get frameAt(): number {
    return this.#at + RECORD_HEADER_BYTES
  }

  get frameEnd(): number {
    return this.#end
  }

  /** Treats every frame as shortened, so that no transport checksum is verified: the verdicts do not use them. */
  layout(): FrameLayout {
    const { first, frameAt } = this
    const usual = usualLayoutAt(this.#view, first, frameAt, this.#end, true)
    if (usual !== null) return usual
    return frameLayout({
      bytes: this.#bytes.subarray(frameAt, this.#end),
      first,
      wireLength: this.#uint32(this.#at + WIRE_LENGTH_AT),
    })
  }

  #uint32(at: number): number {
    return this.#view.getUint32(at, this.#littleEndian)
  }
}
