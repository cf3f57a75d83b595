// The figures of a round, from a scripted iperf3 and known counters.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { MEASURES } from '../../../src/bench/measures.ts'
import { temporaryPath } from '../../support/host/this-process.ts'

function statusText(factor: number): string {
  const counters = {
    'outbound.calls.send': 10 * factor,
    'outbound.packets.passed': 400 * factor,
    'outbound.dropped.no-route': factor,
    'outbound.lost.tun-queue-full': 20 * factor,
    'inbound.lost.rx-queue-full': 300 * factor,
  }
  const empty = { store: {}, features: {}, peers: [], leftOut: [], offenders: [], conflicts: [] }
  return JSON.stringify({ version: 1, pid: process.pid, state: 'ready', driver: 'offload', counters, ...empty })
}

test('a round has the differences of the counters, and counts each loss once', async () => {
  const directory = temporaryPath(process.env.PATH!)
  const report = JSON.stringify({ end: { sum_received: { bytes: 1e9, seconds: 2 } } })
  const script = `#!/bin/sh\necho '${statusText(2)}' > ${directory}/status.json\necho '${report}'\n`
  writeFileSync(`${directory}/status.json`, statusText(1))
  writeFileSync(`${directory}/iperf3`, script, { mode: 0o755 })
  const path = { address: '127.0.0.1', pids: [], stateDirectories: [directory], respond: async () => async () => '' }
  expect(await MEASURES.tcp.round(path, 2)).toMatchObject({ gbitPerSecond: 4, packetsPerCall: 40, drops: 321 })
})

test('a stream without bytes is a failure', async () => {
  const report = JSON.stringify({ end: { sum_received: { bytes: 0, seconds: 2 } } })
  writeFileSync(`${temporaryPath(process.env.PATH!)}/iperf3`, `#!/bin/sh\necho '${report}'\n`, { mode: 0o755 })
  const path = { address: '127.0.0.1', pids: [], stateDirectories: [], respond: async () => async () => '' }
  await expect(MEASURES.tcp.round(path, 2)).rejects.toThrow('carried no data')
})
