// A live capture whose packets are recorded ones: from taps in memory, and from programs that stand for tcpdump.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ConnectionTable } from '../../../../src/tools/connections/connection-table.ts'
import { LiveCapture } from '../../../../src/tools/live-capture/live-capture.ts'
import type { OpenTap } from '../../../../src/tools/live-capture/packet-tap.ts'
import { openTcpdumpAsItsUser, openTcpdumpAsRoot } from '../../../../src/tools/live-capture/tcpdump-tap.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { ROOT } from '../../../support/rules/source-tree.ts'
import { readAll } from '../../../support/trace/capture-tools.ts'

const BLOCKED_SYNS = `${ROOT}/test/golden/captures/blocked-syn-any.pcap`
const TCPDUMPS = [openTcpdumpAsRoot, openTcpdumpAsItsUser]
const recorded = await readAll([readFileSync(BLOCKED_SYNS)])
const recordedMs = Number(recorded[0]!.timeNs! / 1_000_000n)

/** The clock stands before the recording while the capture starts, and then after it. */
async function startCapture(taps: readonly OpenTap[], names = ['host1']) {
  const now = vi.spyOn(Date, 'now').mockReturnValue(recordedMs)
  onTestFinished(() => now.mockRestore())
  const table = new ConnectionTable()
  const added = vi.spyOn(table, 'add')
  const warnings: string[] = []
  const nodes = names.map((name) => ({ name, subnets: [], netns: undefined, namespace: undefined }))
  const options = { nodes, podNetworks: ['10.244.0.0/16'], filter: '', tunnels: [], hidesOwnProbes: false }
  const capture = new LiveCapture(table, { ...options, warn: (sentence) => warnings.push(sentence) }, taps)
  await capture.start()
  const startMs = performance.now()
  now.mockImplementation(() => recordedMs + 60_000 + performance.now() - startMs)
  const stop = new AbortController()
  const ended = capture.follow(stop.signal)
  onTestFinished(() => stop.abort())
  const end = async () => {
    await expect.poll(() => table.context.timeMs).toBeGreaterThan(recordedMs + 60_000)
    stop.abort()
    await ended
    return table.verdicts().flatMap(({ protocol, outcome }) => (protocol === 'tcp' ? outcome : []))
  }
  return { table, added, warnings, ended, end }
}

/** Puts a tcpdump into PATH that runs `prelude`, writes the recording, and reports so many dropped packets. */
function installTcpdump(prelude: string, dropped = 0): void {
  const directory = temporaryDirectory()
  const script = `#!/bin/sh
    ${prelude}
    trap 'echo "tcpdump: 9 packets captured, 9 packets received by filter, ${dropped} packets dropped by kernel" >&2' USR1
    cat '${BLOCKED_SYNS}'
    echo 'tcpdump: listening on any' >&2
    while sleep 0.05; do :; done`
  writeFileSync(join(directory, 'tcpdump'), script, { mode: 0o755 })
  vi.stubEnv('PATH', `${directory}:${process.env.PATH}`)
  onTestFinished(() => void vi.unstubAllEnvs())
}

const openRecording: OpenTap = async () => {
  // A pipe may end a chunk at any byte.
  const chunks = [...readFileSync(BLOCKED_SYNS)].map((byte) => Uint8Array.of(byte))
  return {
    delayMs: 0,
    read: () => chunks.shift() ?? null,
    statistics: () => ({ timeMs: Date.now(), missed: 0 }),
    close() {},
  }
}

test('a tcpdump that crashes on -Z root runs without it', async () => {
  installTcpdump('case "$*" in *"-Z root"*) ulimit -c 0; kill -SEGV $$; esac')
  const { end, warnings } = await startCapture(TCPDUMPS)
  expect(await end()).toEqual(['no-response'])
  expect(warnings).toEqual([])
})

test('packets that the kernel dropped are reported while the trace runs, and their period is a gap', async () => {
  installTcpdump('', 7)
  const { table, added, end, warnings } = await startCapture(TCPDUMPS)
  await expect.poll(() => table.context.isBehind && !table.context.isLagging).toBe(true)
  await end()
  const [packet] = added.mock.lastCall!
  expect(table.context.hasGap(packet, packet, 0)).toBe(true)
  expect(warnings).toEqual(['7 packets not captured, because the trace was too slow'])
})

test('if nothing can capture, the error has the words of tcpdump', async () => {
  installTcpdump('echo "tcpdump: any: no permission" >&2; exit 1')
  await expect(startCapture(TCPDUMPS)).rejects.toThrow('no permission')
})

test('a capture that fails later is replaced, and the last failure is thrown', async () => {
  const openFailing: OpenTap = async (options) => ({
    ...(await openRecording(options)),
    read() {
      throw new Error('the socket is gone')
    },
  })
  const { ended, warnings } = await startCapture([openFailing, openFailing])
  await expect(ended).rejects.toThrow('the socket is gone')
  expect(warnings).toEqual(['the capture on host1 was restarted, because the socket is gone'])
})

test('the packets of two nodes reach the table in the order of their times', async () => {
  const { added, end } = await startCapture([openRecording], ['host1', 'host2'])
  await end()
  const times = added.mock.calls.map(([{ timeMs }]) => timeMs!)
  expect(times).toHaveLength(2 * recorded.length)
  expect(times).toEqual(times.toSorted((a, b) => a - b))
})
