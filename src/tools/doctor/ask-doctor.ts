// Runs `doctor` for the page of a node and for the trace. It is a child process, so its work and memory never hold up a daemon.

import { FlanneletteError } from '../../base/errors.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { withOwnProgram } from '../../base/own-program.ts'
import { sh, step } from '../../base/remedy.ts'
import { withRemedies } from '../../base/remedy-json.ts'
import { attempt } from '../../host/command.ts'
import type { DoctorJson } from './doctor-json.ts'

const DOCTOR_LIMIT_MS = 120_000

/** `flags` and `namespace` select the node. @throws FlanneletteError `host-command` */
export async function askDoctor(
  flags: readonly string[],
  signal?: AbortSignal,
  namespace?: string,
): Promise<DoctorJson> {
  const words = withOwnProgram(['flannelette', 'doctor', '--output=json', ...flags])
  // The error would quote the command line, which may hold the password of the store.
  const result = await attempt(words, { timeoutMs: DOCTOR_LIMIT_MS, signal, namespace }).catch(() => null)
  const report: Partial<DoctorJson> | null = parseJsonObject(result?.stdout ?? '')
  if (report?.verdict !== undefined) return withRemedies(report as DoctorJson)
  throw new FlanneletteError('host-command', 'doctor did not return a report', {
    remedy: step('Run doctor in a terminal on the node.', sh`flannelette doctor`),
  })
}
