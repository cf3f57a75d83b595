// The check that this build opens the changes of a large leases.json. Only version 0.8.0 writes that format.
import { expect } from 'vitest'
import { silentLog } from '../../../src/base/log.ts'
import type { Lease } from '../../../src/model/lease/lease.ts'
import { StateDirectory, toWritten } from '../../../src/model/state/state-directory.ts'
import { numberedLease } from '../host/peer-lease.ts'
import { RecordingLog } from '../host/recording-log.ts'
import type { FormatCheck } from './format-check.ts'

export const LEASE_FILES = ['leases.json', 'lease-changes.json']

/** Imports the state directory of a build. */
export async function stateOfBuild(build: string, directory: string): Promise<StateDirectory> {
  const module = await import(`${build}/dist/src/model/state/state-directory.js`)
  return new module.StateDirectory(directory, silentLog)
}

interface ChangeWriter {
  writeLeaseChanges(leases: readonly Lease[]): Promise<boolean>
}

/**
 * Saves a large set of leases with the build of 0.8.0. Then its first peer leaves, and another joins. Resolves with the leases
 * of leases.json.
 */
export async function saveLeaseChanges(build: string, directory: string): Promise<Lease[]> {
  const state = (await stateOfBuild(build, directory)) as StateDirectory & ChangeWriter
  const base = Array.from({ length: 501 }, (_, index) => numberedLease(index + 1))
  await state.writeLeases(base)
  expect(await state.writeLeaseChanges([...base.slice(1), numberedLease(base.length + 1)])).toBe(true)
  return base
}

export const LEASE_CHANGES_CHECKS = {
  'changes of the leases': (files, directory) => {
    const log = new RecordingLog()
    const { Leases } = JSON.parse(files['leases.json']!)
    const { Added } = JSON.parse(files['lease-changes.json']!)
    expect(Added).toHaveLength(1)
    expect(new StateDirectory(directory, log).readLeases().map(toWritten)).toEqual([...Leases.slice(1), ...Added])
    expect(log.lines).toEqual([])
  },
} satisfies Record<string, FormatCheck>
