// Underlays with faults over which a byte stream must arrive whole, for the short and the long suite.
import { describe, expect, test } from 'vitest'
import type { Faults } from '../engine/fault-injector.ts'
import { SEED } from '../seed.ts'
import { transfer } from './stream-transfer.ts'

/** `loses`: segments get lost, so that the sender must repeat them. */
const FAULTY_UNDERLAYS: readonly { readonly name: string; readonly faults: Faults; readonly loses: boolean }[] = [
  { name: 'no faults', faults: {}, loses: false },
  { name: '2 % reordering', faults: { reorder: 0.02 }, loses: false },
  { name: '1 % loss and 1 % duplication', faults: { loss: 0.01, duplicate: 0.01 }, loses: true },
  { name: 'loss, duplication and reordering', faults: { loss: 0.01, duplicate: 0.01, reorder: 0.05 }, loses: true },
]

export function describeFaultyUnderlays(size: string, bytes: number): void {
  describe(size, () => {
    test.each(FAULTY_UNDERLAYS)('arrive whole over an underlay with $name', ({ faults, loses }) => {
      const { sent, received, repeated, duplicates, writes, b } = transfer({ bytes, faults, seed: SEED })
      expect(received).toBe(sent)
      expect(repeated > 0).toBe(loses)
      expect(duplicates > 0).toBe((faults.duplicate ?? 0) > 0)
      expect(b.counters.get('inbound.checksum.bad')).toBe(0)
      // Segments are merged in spite of the faults.
      expect(writes).toBeLessThan(b.counters.get('inbound.packets.passed') / 2)
    })
  })
}
