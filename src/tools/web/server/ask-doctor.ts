// Runs `doctor` for the page of a node. It is a child process, so its work and memory never hold up a daemon.

import { setTimeout as pause } from 'node:timers/promises'
import { FlanneletteError } from '../../../base/errors.ts'
import { parseJsonObject } from '../../../base/json-object.ts'
import { withOwnProgram } from '../../../base/own-program.ts'
import { sh, step } from '../../../base/remedy.ts'
import { withRemedies } from '../../../base/remedy-json.ts'
import { attempt } from '../../../host/command.ts'
import { type DoctorJson, type NodeVerdict, nodeVerdict } from '../node-verdict.ts'

const DOCTOR_LIMIT_MS = 120_000
/** Limits the probes that viewers can cause. */
const PAUSE_MS = 3000

/** `flags` select the node. @throws FlanneletteError `host-command` */
export async function askDoctor(flags: readonly string[], signal: AbortSignal): Promise<NodeVerdict> {
  const words = withOwnProgram(['flannelette', 'doctor', '--output=json', ...flags])
  // The error would quote the command line, which may hold the password of the store.
  const result = await attempt(words, { timeoutMs: DOCTOR_LIMIT_MS, signal }).catch(() => null)
  const report: Partial<DoctorJson> | null = parseJsonObject(result?.stdout ?? '')
  if (report?.verdict !== undefined) return nodeVerdict(withRemedies(report as DoctorJson))
  throw new FlanneletteError('host-command', 'doctor did not return a report', {
    remedy: step('Run doctor in a terminal on the node.', sh`flannelette doctor`),
  })
}

/** Returns a function whose callers share one run. After a run, the next one waits for `pauseMs`. */
export function oneAtATime<T>(run: () => Promise<T>, pauseMs = PAUSE_MS): () => Promise<T> {
  let running: Promise<T> | null = null
  let paused = Promise.resolve()
  const runAfterPause = async (): Promise<T> => {
    await paused
    try {
      return await run()
    } finally {
      running = null
      paused = pause(pauseMs, undefined, { ref: false })
    }
  }
  return () => {
    running ??= runAfterPause()
    return running
  }
}
