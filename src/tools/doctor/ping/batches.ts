// The test of batches (host/batch-probe.ts) as a part of the step `sizes`, on a node whose daemon sends batches.
import { parseIpAddress } from '../../../../dataplane/index.ts'
import { systemClock } from '../../../base/clock.ts'
import { memoizeByObject } from '../../../base/memoize.ts'
import { type BatchVerdict, probeBatches } from '../../../host/batch-probe.ts'
import { askEngines } from '../../../model/api/daemon-tables.ts'
import { batchProbeTarget } from '../../../model/api/engine-state.ts'
import { lostBatchesRemedy } from '../../../model/status/conditions/batches.ts'
import { type NodeView, socketOfView } from '../../node/node-view.ts'
import type { Path } from '../../node/path.ts'
import type { StepVerdict } from './step-verdict.ts'

const enginesOf = memoizeByObject((view: NodeView) => askEngines(socketOfView(view)))

/** Resolves with `unknown` if the daemon sends no batches, or this user may not probe. Never rejects. */
export async function askBatches(view: NodeView, publicIp: string, signal?: AbortSignal): Promise<BatchVerdict> {
  const peer = parseIpAddress(publicIp)
  if (peer === null || view.answers !== true || view.status?.features['udp-gso']?.on !== true) return 'unknown'
  try {
    const engines = await enginesOf(view)
    const [target] = engines.flatMap((engine) => batchProbeTarget(engine, peer) ?? [])
    return target === undefined ? 'unknown' : await probeBatches(target, systemClock(), signal)
  } catch {
    // Other checks report a daemon that does not answer, and native code that cannot be loaded.
    return 'unknown'
  }
}

/** Adds the verdict on batches to the result of the step `sizes`. A problem with sizes keeps its text and its remedy. */
export function withBatches(sizes: StepVerdict, batches: BatchVerdict, path: Path): StepVerdict {
  if (batches === 'unknown') return sizes
  if (batches === 'arrive' || sizes.verdict !== 'good') return { ...sizes, batches }
  const text = `${sizes.text}; batches of UDP datagrams are lost, while single datagrams arrive`
  return { ...sizes, verdict: 'warning', text, next: lostBatchesRemedy(path.local), batches }
}
