// Makes an animated PNG. Each frame holds only the pixels that differ from the frame before it.
import { crc32, deflateSync, inflateSync } from 'node:zlib'

const SIGNATURE_BYTES = 8
const BITS_PER_PIXEL = 8
const WITH_PALETTE = 3
const BLEND_OVER = 1

/**
 * `strip` is a PNG with a palette and unfiltered rows, as pngquant writes it, in which the frames stand below each other.
 * So they all have the same palette. A viewer without animation shows the first frame.
 */
export function movingPng(strip: Buffer, durationsMs: readonly number[]): Buffer {
  const header = Buffer.from(contentOf(strip, 'IHDR'))
  const width = header.readUInt32BE(0)
  const height = header.readUInt32BE(4) / durationsMs.length
  if (!Number.isInteger(height) || header[8] !== BITS_PER_PIXEL || header[9] !== WITH_PALETTE) {
    throw new Error('the strip must have frames of equal height, and a palette with a byte for each pixel')
  }
  header.writeUInt32BE(height, 4)
  const palette = contentOf(strip, 'PLTE')
  const transparent = palette.length / 3
  const rows = inflateSync(contentOf(strip, 'IDAT'))
  // Each row begins with the number of its filter.
  const rowBytes = 1 + width
  const frameBytes = height * rowBytes
  const frameAt = (index: number) => rows.subarray(index * frameBytes, (index + 1) * frameBytes)

  const chunks = [
    strip.subarray(0, SIGNATURE_BYTES),
    chunk('IHDR', header),
    chunk('acTL', words(durationsMs.length, 0)),
    chunk('PLTE', palette, Buffer.alloc(3)),
    chunk('tRNS', Buffer.alloc(transparent, 0xff), Buffer.alloc(1)),
  ]
  let sequence = 0
  for (const [index, durationMs] of durationsMs.entries()) {
    const timing = Buffer.from([0, 0, 0, 0, 0, BLEND_OVER])
    timing.writeUInt16BE(durationMs, 0)
    timing.writeUInt16BE(1000, 2)
    chunks.push(chunk('fcTL', words(sequence++, width, height, 0, 0), timing))
    if (index === 0) {
      chunks.push(chunk('IDAT', deflateSync(frameAt(0), { level: 9 })))
      continue
    }
    const before = frameAt(index - 1)
    const changes = frameAt(index).map((value, at) => (at % rowBytes > 0 && value === before[at] ? transparent : value))
    chunks.push(chunk('fdAT', words(sequence++), deflateSync(changes, { level: 9 })))
  }
  return Buffer.concat([...chunks, chunk('IEND')])
}

/** Joins the contents of all chunks of a type. */
function contentOf(png: Buffer, type: string): Buffer {
  const parts: Buffer[] = []
  let at = SIGNATURE_BYTES
  while (at < png.length) {
    const end = at + 8 + png.readUInt32BE(at)
    if (png.toString('latin1', at + 4, at + 8) === type) parts.push(png.subarray(at + 8, end))
    at = end + 4
  }
  return Buffer.concat(parts)
}

function chunk(type: string, ...parts: Uint8Array[]): Buffer {
  const body = Buffer.concat([Buffer.from(type, 'latin1'), ...parts])
  return Buffer.concat([words(body.length - type.length), body, words(crc32(body))])
}

function words(...values: number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length)
  for (const [index, value] of values.entries()) bytes.writeUInt32BE(value, 4 * index)
  return bytes
}
