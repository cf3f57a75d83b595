// From the engine's recorded steps, over the daemon's local socket, to a reader: every loss is counted, and the
// engine stops recording when the last reader hangs up.
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { statSync } from 'node:fs'
import { createServer } from 'node:http'
import { dirname, join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, expect, it, onTestFinished } from 'vitest'
import { type BpfProgram, monotonicClock, type RecordedStep } from '../../../../dataplane/index.ts'
import { RECORD_FORMAT } from '../../../../dataplane/internal.ts'
import { joinSinks, RingSink } from '../../../../dataplane/trace/ring-sink.ts'
import { WorkerTraces } from '../../../../dataplane/worker/worker-traces.ts'
import type { Tracer } from '../../../../src/daemon/backend/backend.ts'
import { ApiServer } from '../../../../src/daemon/observe/api-server.ts'
import {
  canReadRecords,
  decodeChunks,
  encodeChunk,
  recordsContentType,
} from '../../../../src/model/api/trace-protocol.ts'
import { API_SOCKET } from '../../../../src/model/state/file-names.ts'
import { lastDropsText } from '../../../../src/tools/doctor/bundle.ts'
import { openTrace, readLastDrops, type TraceBatch } from '../../../../src/tools/trace/trace-stream.ts'
import { enginePair } from '../../../support/engine/engine-pair.ts'
import { countingBytes, IPV6, icmpEcho, udpPacket } from '../../../support/engine/packets.ts'
import { byteIs } from '../../../support/engine/recordings.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

/** A worker on the memory driver, in this thread. */
function memoryWorker() {
  const nowMs = monotonicClock()
  let sinks: RingSink[] = []
  const traces: WorkerTraces = new WorkerTraces(async (running) => {
    sinks = running.map(({ ring, options }) => new RingSink(memory, ring, options, nowMs))
    a.engine.setSink(joinSinks(sinks))
  })
  const { a, b, memory } = enginePair({ dropLog: traces.dropLog, nowMs })
  /** Returns the number of packets that arrive. */
  const send = (...packets: Uint8Array[]): number => {
    a.send(...packets)
    for (const sink of sinks) sink.publish()
    return b.receive().length
  }
  return { traces, send }
}

/** Starts a daemon's local API. */
async function serve(workers: { traces: WorkerTraces }[] | null, path = join(temporaryDirectory(), API_SOCKET)) {
  const tracer: Tracer | null = workers && { isStarted: true, workers: () => workers.map(({ traces }) => traces) }
  const server = new ApiServer({ path, tracer: () => tracer, status: () => expect.unreachable() })
  await server.start()
  onTestFinished(() => server.stop())
  return { path, server }
}

/** Collects the first step of each packet until the stream ends. */
function follow(stream: AsyncIterable<TraceBatch>) {
  const seen = { reads: [] as RecordedStep[], lost: 0, hasEnded: false }
  const read = async () => {
    for await (const { steps, lost } of stream) {
      seen.reads.push(...steps.filter(({ step }) => step.kind === 'tun-read'))
      seen.lost += lost
    }
    seen.hasEnded = true
  }
  void read()
  return seen
}

it.each([1, 5, 12, 100])('chunks arrive whole in reads of %i bytes', async (size) => {
  const chunks = [[1, -2, 3], [], [4], []].map((words, worker) => ({ worker, lost: 7, words: Int32Array.from(words) }))
  const body = Buffer.concat(chunks.flatMap(encodeChunk))
  const reads = Array.from({ length: Math.ceil(body.length / size) }, (_, n) => body.subarray(n * size, (n + 1) * size))
  expect(await Readable.from(decodeChunks(Readable.from(reads))).toArray()).toEqual(chunks)
})

it('the bundle of doctor has the flow and the steps of a drop', async () => {
  const worker = memoryWorker()
  const { path } = await serve([worker])
  worker.send(udpPacket({ ...IPV6, payload: countingBytes(1500) }))
  const { flow, steps } = JSON.parse(await lastDropsText({ status: null, stateDirectory: dirname(path) }))
  expect(flow).toContain(`source=${IPV6.source} destination=${IPV6.destination} sourcePort=4000`)
  expect(steps[1].entry).toMatchObject({ address: '192.0.2.2', mac: '0a:00:00:00:00:02' })
  expect(steps[3].reason).toBe('too-big')
  for (const step of steps) expect(step).not.toHaveProperty('hex')
})

describe('the trace stream', () => {
  it('brings the steps of all workers with the time of day, follows new workers, and ends with the daemon', async () => {
    const workers = [memoryWorker(), memoryWorker()]
    const { path, server } = await serve(workers)
    const stream = await openTrace(path)
    const seen = follow(stream)
    const startMs = Date.now()
    for (const { send } of workers) send(icmpEcho())
    workers.splice(0, 2, memoryWorker())
    await expect.poll(() => workers[0]!.traces.running).toHaveLength(1)
    workers[0]!.send(icmpEcho())
    await expect.poll(() => seen.reads).toMatchObject([0, 1, 2].map((worker) => ({ worker, bytes: icmpEcho() })))
    const wallMs = Number((seen.reads[0]!.timeNs + stream.wallOffsetNs) / 1_000_000n)
    expect(wallMs).toBeGreaterThanOrEqual(startMs - 2)
    expect(wallMs).toBeLessThanOrEqual(Date.now())
    server.stop()
    await expect.poll(() => seen.hasEnded).toBe(true)
  })

  it('of a stalled reader loses records and counts them; packets and another reader lose nothing', async () => {
    const worker = memoryWorker()
    const { path, server } = await serve([worker])
    const stalled = await openTrace(path, { snapBytes: 2000 })
    const other = follow(await openTrace(path, { snapBytes: 20 }))
    const burst = Array(500).fill(icmpEcho({ payload: countingBytes(1400) }))
    for (let round = 0; round < 10; round++) {
      expect(worker.send(...burst)).toBe(500)
      await expect.poll(() => other.reads.length, { interval: 5 }).toBe(500 * (round + 1))
    }
    const late = follow(stalled)
    await expect.poll(() => late.reads.length + late.lost).toBe(5000)
    expect(late.lost).toBeGreaterThan(0)
    expect([other.lost, server.lostSteps]).toEqual([0, late.lost])
  })

  it('carries the longest filter to the workers', async () => {
    const worker = memoryWorker()
    const filter: BpfProgram = [...Array(4092).fill([0, 255, 255, 0xffff_ffff]), ...byteIs(9, 17)]
    const seen = follow(await openTrace((await serve([worker])).path, { filter }))
    worker.send(icmpEcho(), udpPacket())
    await expect.poll(() => seen.reads).toMatchObject([{ bytes: udpPacket() }])
  })

  it('has eight readers at most; one that hangs up leaves its ring to the next', async () => {
    const worker = memoryWorker()
    const { path } = await serve([worker])
    const streams = await Promise.all(Array.from({ length: 8 }, () => openTrace(path)))
    const rings = new Set(worker.traces.running.map(({ ring }) => ring))
    await expect(openTrace(path)).rejects.toThrow('8 traces run; stop one of them')
    for (const stream of streams) stream.close()
    worker.send(icmpEcho())
    await expect.poll(() => worker.traces.running.length).toBe(0)
    const seen = follow(await openTrace(path))
    expect(rings.has(worker.traces.running[0]!.ring)).toBe(true)
    worker.send(udpPacket())
    await expect.poll(() => seen.reads).toMatchObject([{ bytes: udpPacket() }])
  })

  it('of drops has the next ones and needs no sink; the last drops include earlier ones', async () => {
    const worker = memoryWorker()
    const { path } = await serve([worker])
    const [earlier, later] = ['224.0.0.1', '10.244.9.9'].map((destination) => icmpEcho({ destination }))
    worker.send(earlier!)
    const seen = follow(await openTrace(path, { dropsOnly: true }))
    worker.send(icmpEcho(), later!)
    await expect.poll(() => seen).toMatchObject({ reads: [{ bytes: later }], lost: 0 })
    expect(worker.traces.running).toEqual([])
    expect((await readLastDrops(path)).drops.map(([read]) => read!.bytes)).toEqual([earlier, later])
  })

  it.each([{ snapBytes: 0 }, { snapBytes: 1.5 }, { sampleOneIn: 1e9 }, { filter: [] }])(
    'refuses %j',
    async (options) => {
      await expect(openTrace((await serve([])).path, options)).rejects.toMatchObject({ code: 'usage' })
    },
  )

  it('fails where there is nothing to trace, no daemon, or one of another version', async () => {
    await expect(openTrace((await serve(null)).path)).rejects.toThrow('only the userspace dataplane has steps')
    const path = join(temporaryDirectory(), API_SOCKET)
    await expect(openTrace(path)).rejects.toMatchObject({ code: 'daemon-unreachable', exitCode: 4 })
    const other = createServer((_, response) => response.end('{}')).listen(path)
    onTestFinished(() => void other.close())
    await once(other, 'listening')
    await expect(openTrace(path)).rejects.toThrow('has another trace format')
  })

  it('reads a daemon of release 0.5, which knows fewer drop reasons, but not one that knows more', () => {
    expect(canReadRecords('application/x-flannelette-records; format=f5d791b2')).toBe(true)
    expect(canReadRecords(recordsContentType(`${RECORD_FORMAT},later-reason`))).toBe(false)
  })

  it('takes over the socket of a daemon that died', async () => {
    const path = join(temporaryDirectory(), API_SOCKET)
    spawnSync(process.execPath, [
      '-e',
      'net.createServer().listen(process.argv[1], () => process.kill(process.pid, 9))',
      path,
    ])
    expect(statSync(path).isSocket()).toBe(true)
    const trace = await openTrace((await serve([], path)).path)
    trace.close()
  })
})
