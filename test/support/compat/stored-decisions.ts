// The checks that this build opens the formats that began with version 0.5.0. Each keeps a decision of the operator.
import { writeFileSync } from 'node:fs'
import { expect } from 'vitest'
import { needsFixedRange } from '../../../src/cni/containers/address-ranges.ts'
import { RestoreGuard } from '../../../src/daemon/store/etcd/restore-guard.ts'
import { RecordingLog } from '../host/recording-log.ts'
import type { FormatCheck } from './format-check.ts'

const WITH_KEY = JSON.stringify({
  Network: '10.244.0.0/16',
  Backend: { Type: 'wireguard', PSK: `${'q'.repeat(42)}A=` },
})

export const DECISION_CHECKS = {
  'last config seen': (files, directory) => {
    const { Config, Cluster, Revision, Writes } = JSON.parse(files['seen-config.json']!)
    // The record protects a PSK, so the node of the sample gets one.
    writeFileSync(`${directory}/lease.json`, JSON.stringify({ ...JSON.parse(files['lease.json']!), Config: WITH_KEY }))
    // Without `appliesConfig`, only the record tells a restore from a change.
    const node = { stateDirectory: directory, isDaemon: false, appliesConfig: false }
    const guard = new RestoreGuard(node, JSON.parse(files['lease.json']!).Store, new RecordingLog())
    const change = { text: Config, clusterId: Cluster, revision: Revision + 1, writes: Writes + 1 }
    expect(guard.choose(change)).toBe(Config)
    expect(guard.choose({ ...change, revision: Revision - 1 })).toBe(WITH_KEY)
    expect(guard.choose({ ...change, clusterId: 'another' })).toBe(WITH_KEY)
  },
  'range for fixed addresses': (_, directory) => {
    expect(needsFixedRange(['10.244.1.128/25'], directory, false)).toBe(true)
  },
} satisfies Record<string, FormatCheck>
