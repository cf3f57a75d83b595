// Yields the packets of an input one by one, for tests that do not care about batches.
import { readCaptureBatches } from '../../../src/tools/capture/read-capture.ts'
import { readPacketBatches } from '../../../src/tools/explain/input.ts'

export async function* readPackets(...input: Parameters<typeof readPacketBatches>) {
  for await (const batch of readPacketBatches(...input)) yield* batch
}

export async function* readCapture(...input: Parameters<typeof readCaptureBatches>) {
  for await (const batch of readCaptureBatches(...input)) yield* batch
}
