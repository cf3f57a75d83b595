// The check that this build opens the changes of a large leases.json. That format began with version 0.8.0.
import { expect } from 'vitest'
import { silentLog } from '../../../src/base/log.ts'
import type { Lease } from '../../../src/model/lease/lease.ts'
import { MAX_REWRITTEN_LEASES, StateDirectory, toWritten } from '../../../src/model/state/state-directory.ts'
import { numberedLease } from '../host/peer-lease.ts'
import { RecordingLog } from '../host/recording-log.ts'
import type { FormatCheck } from './format-check.ts'

export const LEASE_FILES = ['leases.json', 'lease-changes.json']

/** Imports the state directory of a build. */
export async function stateOfBuild(build: string, directory: string): Promise<StateDirectory> {
  const module = await import(`${build}/dist/src/model/state/state-directory.js`)
  return new module.StateDirectory(directory, silentLog)
}

/** Saves a large set of leases. Then its first peer leaves, and another joins. Resolves with the leases of leases.json. */
export async function saveLeaseChanges(state: StateDirectory): Promise<Lease[]> {
  const base = Array.from({ length: MAX_REWRITTEN_LEASES + 1 }, (_, index) => numberedLease(index + 1))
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
