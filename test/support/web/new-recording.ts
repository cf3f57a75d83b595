// `why` follows only a new packet beyond its last engine. A busy machine must not make a packet of a test too old for that.
import type { Journey } from '../../../src/tools/trace/journey/journey.ts'
import { type Recording, recordingOf } from '../../../src/tools/why/hops/recording.ts'

/** Returns a recording that does not age. */
export function newRecording(journey: Journey): Recording {
  return { ...recordingOf(journey), timeMs: Number.MAX_SAFE_INTEGER }
}
