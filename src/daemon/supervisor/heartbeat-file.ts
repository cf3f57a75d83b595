// The file beside that of `--ready-file` whose modification time shows that the supervisor runs. The pod's liveness probe reads
// it. A probe over TCP would reach any pod with that hostPort, or any program of the host that had the port first.
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { fileProblem, refuseForeignFile, removeOwnFile } from '../../base/own-file.ts'

/** The probe fails when the file is three times as old. */
const INTERVAL_MS = 5000

/** Rewrites the file at an interval, until the returned function removes it. */
export function startHeartbeatFile(readyFile: string, warn: (message: string) => void): () => void {
  const path = `${readyFile}.heartbeat`
  const update = (change: () => void): void => {
    try {
      refuseForeignFile(path)
      change()
    } catch (error) {
      warn(`cannot update ${path}: ${fileProblem(error)}`)
    }
  }
  const beat = (): void => update(() => writeFileAtomically(path, '', { mode: 0o644, durable: false }))
  beat()
  const timer = setInterval(beat, INTERVAL_MS).unref()
  return () => {
    clearInterval(timer)
    update(() => removeOwnFile(path))
  }
}
