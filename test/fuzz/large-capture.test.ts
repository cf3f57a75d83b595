// A capture file of a size that no process should hold in memory.
import { beforeEach, test } from 'vitest'
import { needCaptureTools } from '../support/trace/capture-tools.ts'
import { expectLargeCapture } from '../support/trace/large-capture.ts'

beforeEach(needCaptureTools)

test('1 GiB is written and read in bounded memory', async () => {
  await expectLargeCapture(1024, () => process.memoryUsage().heapUsed + process.memoryUsage().arrayBuffers)
})
