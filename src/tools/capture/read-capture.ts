// Reads pcap and pcapng as a stream: memory does not grow with the file, and a pipe is read as packets arrive.

import { FlanneletteError } from '../../base/errors.ts'
import { placeholder, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { pluralize } from '../../base/text.ts'
import { type CapturedPacket, type CaptureFormat, DamagedRecord, FieldReader } from './capture-format.ts'
import { PcapReader } from './pcap-reader.ts'
import { PcapngReader } from './pcapng-reader.ts'

export const MAGIC_BYTES = 4
/** libpcap's limit for a block; a longer record has a damaged length field. */
const MAX_RECORD_BYTES = 16 * 1024 * 1024

/** Returns whether these first bytes of a file (at least four) are those of pcap or pcapng. */
export function isCapture(start: Uint8Array): boolean {
  return start.length >= MAGIC_BYTES && formatOf(start) !== null
}

/**
 * Yields the packets of a capture: pcap in micro- or nanoseconds, or pcapng, in either byte order. They come in one
 * batch for each chunk, because a promise costs more than a packet. Read each batch to its end before the next.
 * @param chunks the file, such as `createReadStream(path)`, `process.stdin` or `[bytes]`; a chunk must not be reused
 * @param name what error messages call the file
 * @throws FlanneletteError `capture-invalid` for a file that is not a capture, is truncated or is damaged, after all
 *   packets before that point were yielded
 */
export async function* readCaptureBatches(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  name: string,
): AsyncGenerator<Iterable<CapturedPacket>> {
  const records = new RecordSplitter(name)
  for await (const chunk of chunks) yield records.push(chunk)
  records.end()
}

function formatOf(start: Uint8Array): CaptureFormat | null {
  return PcapngReader.forMagic(start) ?? PcapReader.forMagic(start)
}

class RecordSplitter {
  readonly #name: string
  #format: CaptureFormat | null = null
  /** The beginning of an incomplete record. */
  #pending: Uint8Array[] = []
  #pendingBytes = 0
  #neededBytes = MAGIC_BYTES
  /** Offset in the file of the next record. */
  #offset = 0
  #packets = 0

  constructor(name: string) {
    this.#name = name
  }

  *push(chunk: Uint8Array): Generator<CapturedPacket> {
    this.#pending.push(chunk)
    this.#pendingBytes += chunk.length
    if (this.#pendingBytes < this.#neededBytes) return
    const joined = Buffer.concat(this.#pending)
    const rest = FieldReader.of(joined)
    this.#format ??= formatOf(joined)
    if (this.#format === null) throw this.#notACapture()
    try {
      for (;;) {
        this.#neededBytes = this.#format.recordBytes(rest)
        if (this.#neededBytes > MAX_RECORD_BYTES) throw new DamagedRecord(`a record of ${this.#neededBytes} bytes`)
        if (rest.bytesLeft < this.#neededBytes) break
        const packet = this.#format.read(rest.part(this.#neededBytes), this.#packets + 1)
        this.#offset += this.#neededBytes
        if (packet === null) continue
        this.#packets++
        yield packet
      }
    } catch (error) {
      if (!(error instanceof DamagedRecord)) throw error
      throw this.#invalid(
        `is damaged ${this.#position()}: ${error.message}`,
        steps('Copy the file again.', step('Or repair it.', sh`pcapfix ${placeholder('FILE')}`)),
      )
    }
    this.#pendingBytes = rest.bytesLeft
    this.#pending = [rest.bytes(rest.bytesLeft)]
  }

  end(): void {
    if (this.#format === null) throw this.#notACapture()
    if (this.#pendingBytes === 0) return
    throw this.#invalid(`is truncated in the record ${this.#position()}`, 'Stop the capture before you copy its file.')
  }

  #position(): string {
    return `at byte ${this.#offset}, after ${pluralize(this.#packets, 'packet')}`
  }

  #notACapture(): FlanneletteError {
    if (this.#pendingBytes === 0) return this.#invalid('is empty', 'Check that the capture program started.')
    return this.#invalid(
      'is neither pcap nor pcapng',
      steps(
        'If the file is compressed, decompress it.',
        step('Otherwise convert it.', sh`editcap -F pcapng ${placeholder('FILE')} ${placeholder('NEW_FILE')}`),
      ),
    )
  }

  #invalid(predicate: string, remedy: Remedy): FlanneletteError {
    return new FlanneletteError('capture-invalid', `${this.#name} ${predicate}`, { remedy })
  }
}
