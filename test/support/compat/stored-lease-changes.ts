// The check that this build opens the changes of a large leases.json. Only version 0.8.0 writes that format.
import { expect } from 'vitest'
import { StateDirectory, toWritten } from '../../../src/model/state/state-directory.ts'
import { RecordingLog } from '../host/recording-log.ts'
import type { FormatCheck } from './format-check.ts'

export const LEASE_CHANGES_CHECKS = {
  'changes of the leases': (files, directory) => {
    // After leases.json was written, its first peer has left and another has joined.
    const log = new RecordingLog()
    const { Leases } = JSON.parse(files['leases.json']!)
    const { Added } = JSON.parse(files['lease-changes.json']!)
    expect(Added).toHaveLength(1)
    expect(new StateDirectory(directory, log).readLeases().map(toWritten)).toEqual([...Leases.slice(1), ...Added])
    expect(log.lines).toEqual([])
  },
} satisfies Record<string, FormatCheck>
