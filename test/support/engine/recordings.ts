// Recordings of steps for tests, and filters that need no libpcap.
import type { RecordedStep } from '../../../dataplane/step.ts'
import type { RecordingOptions } from '../../../dataplane/trace/ring-sink.ts'
import { decodeSteps } from '../../../dataplane/trace/step-record.ts'
import type { BpfProgram } from '../../../dataplane/wire/bpf.ts'
import type { WorkerTraces } from '../../../dataplane/worker/worker-traces.ts'

export const WHOLE_PACKETS: RecordingOptions = { snapBytes: 262_144, sampleOneIn: 1, filter: null }

/** Matches packets with that value in the byte at that offset: ldb, jeq, ret 1, ret 0. */
export function byteIs(offset: number, value: number): BpfProgram {
  return [
    [0x30, 0, 0, offset],
    [0x15, 0, 1, value],
    [0x06, 0, 0, 1],
    [0x06, 0, 0, 0],
  ]
}

/** Resolves, once the worker records, with a function that returns all steps so far. */
export async function followSteps(traces: WorkerTraces, options = WHOLE_PACKETS): Promise<() => RecordedStep[]> {
  const recording = traces.recordSteps(options)
  const steps: RecordedStep[] = []
  await recording.started
  return () => {
    steps.push(...decodeSteps(recording.take().words, 0))
    return steps
  }
}
