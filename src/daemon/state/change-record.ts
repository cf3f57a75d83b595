// `change.json` in the state directory: it exists while a daemon tries a change, and holds what worked before. A start that
// finds the file knows that the change has failed, also if the daemon that tried it could not say so.
//
// A daemon rolls back only once and removes the file. Otherwise a fault of the host that stops both configs would leave the
// node on the old config even after its repair. The file records no flags: they may hold a password or name files that only the
// old pod has, and they say where the state directory with this file is.
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { readOwnFileIfPresent, removeOwnFile } from '../../base/own-file.ts'
import type { WrittenLease } from '../../model/state/state-directory.ts'

export const CHANGE_FILE = 'change.json'
const VERSION = 1

export interface ChangeRecord {
  /** The raw network config that last worked. */
  readonly WorkingConfig: string
  /** The own lease under that config. */
  readonly WorkingLease: WrittenLease
  /** The raw network config that is tried. It is the working one if only flags or the version change. */
  readonly TriedConfig: string
  /** Why the change has failed; absent while that is not known. */
  readonly Why?: string
}

/** Returns `null` without a record. @throws Error for a file that cannot be read, or is not a record of this version */
export function readChange(stateDirectory: string): ChangeRecord | null {
  const path = `${stateDirectory}/${CHANGE_FILE}`
  const content = readOwnFileIfPresent(path)
  if (content === null) return null
  const { Version, WorkingConfig, WorkingLease, TriedConfig, Why } = JSON.parse(content)
  if (Version !== VERSION) throw new Error(`its version is not ${VERSION}`)
  const texts = [WorkingConfig, TriedConfig, WorkingLease?.Key, WorkingLease?.Content]
  if (texts.some((text) => typeof text !== 'string')) throw new Error('a field is missing')
  return { WorkingConfig, WorkingLease, TriedConfig, ...(typeof Why === 'string' && { Why }) }
}

/** The file is private, since a network config may have a secret. @throws Error of the file system */
export function writeChange(stateDirectory: string, record: ChangeRecord): void {
  const content = `${JSON.stringify({ Version: VERSION, ...record })}\n`
  writeFileAtomically(`${stateDirectory}/${CHANGE_FILE}`, content, { mode: 0o600, durable: true })
}

/** Adds the reason to a record that has none. @throws as {@link readChange} and {@link writeChange} */
export function explainChange(stateDirectory: string, why: string): void {
  const record = readChange(stateDirectory)
  if (record !== null && record.Why === undefined) writeChange(stateDirectory, { ...record, Why: why })
}

/** @throws Error of the file system */
export function removeChange(stateDirectory: string): void {
  removeOwnFile(`${stateDirectory}/${CHANGE_FILE}`)
}
