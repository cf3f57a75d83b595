// From the engine's recorded steps, over the daemon's local socket, to a reader: nothing is lost or altered, and the
// engine stops recording when the last reader hangs up.
import { spawnSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import fc from 'fast-check'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { RecordedStep } from '../../../dataplane/index.ts'
import type { Tracer } from '../../../src/backend/backend.ts'
import { ApiServer } from '../../../src/observe/api-server.ts'
import { API_SOCKET } from '../../../src/state/state-directory.ts'
import { openTrace, stepFromLine, stepToLine } from '../../../src/trace/trace-stream.ts'
import { ip6 } from '../../support/engine/packets.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const recorded = (n: number): RecordedStep => ({
  timeNs: 1_632_111_693_905_739_620n + BigInt(n),
  snap: '4500',
  step: { kind: 'send', message: n, address: 1, port: 8472, packets: 1, bytes: 106, segmentSize: 0, errno: 0 },
})

/** A dataplane that remembers what was asked of it, and lets the test say what its engine saw. */
class FakeTracer implements Tracer {
  readonly isStarted = true
  readonly asked: number[] = []
  emit: (steps: readonly RecordedStep[]) => void = () => {}

  trace(steps: number, onSteps: ((steps: readonly RecordedStep[]) => void) | null): void {
    this.asked.push(steps)
    this.emit = onSteps ?? (() => {})
  }
}

/** Starts a daemon's local API and returns the path of its socket. */
async function serve(tracer: Tracer | null, path = join(temporaryDirectory(), API_SOCKET)): Promise<string> {
  const server = new ApiServer({ path, tracer: () => tracer, status: () => expect.unreachable() })
  await server.start()
  onTestFinished(() => server.stop())
  return path
}

describe('a step line', () => {
  it('keeps nanoseconds to the last digit and every field of the step', () => {
    fc.assert(
      fc.property(fc.bigInt({ min: 0n, max: 2n ** 63n }), fc.integer({ min: 0, max: 2 ** 32 - 1 }), (timeNs, id) => {
        const one: RecordedStep = { timeNs, snap: '', step: { kind: 'fit', id, length: 84, mtuBytes: 1450 } }
        expect(stepFromLine(stepToLine(one))).toEqual(one)
      }),
    )
    expect(stepFromLine(stepToLine(recorded(3)))).toEqual(recorded(3))
  })

  it('has IPv6 addresses in text form, also those of a forwarding entry', () => {
    const vtep = { underlayAddress: ip6('2001:db8::2'), port: 8472, mac: 2, vni: 1 }
    const entry = { prefix: { address: ip6('fd00::'), length: 64 }, vtep }
    const step = { kind: 'lookup', id: 1, destination: ip6('fd00::7'), generation: 1, entry } as const
    const line = stepToLine({ ...recorded(0), step })
    expect(line).toContain('"destination":"fd00::7"')
    expect(stepFromLine(line).step).toEqual(step)
  })
})

describe('the trace stream', () => {
  it('brings the steps in order and ends at the number asked for', async () => {
    const tracer = new FakeTracer()
    const trace = await openTrace(await serve(tracer), 3)
    expect(tracer.asked).toEqual([3])
    tracer.emit([recorded(0), recorded(1)])
    tracer.emit([recorded(2)])
    await expect.poll(() => trace.steps).toEqual([recorded(0), recorded(1), recorded(2)])
    trace.close()
    expect(tracer.asked).toEqual([3])
  })

  it('stops the recording when the reader hangs up', async () => {
    const tracer = new FakeTracer()
    const trace = await openTrace(await serve(tracer), 100)
    trace.close()
    await expect.poll(() => tracer.asked).toEqual([100, 0])
  })

  it.each([0, -1, 1.5, 1e9])('refuses to record %s steps', async (steps) => {
    const tracer = new FakeTracer()
    await expect(openTrace(await serve(tracer), steps)).rejects.toThrow('cannot record steps (400)')
    expect(tracer.asked).toEqual([])
  })

  it('fails where there is nothing to trace, or no daemon', async () => {
    await expect(openTrace(await serve(null), 5)).rejects.toThrow('cannot record steps (409)')
    const noDaemon = join(temporaryDirectory(), API_SOCKET)
    await expect(openTrace(noDaemon, 5)).rejects.toMatchObject({ code: 'daemon-unreachable', exitCode: 4 })
  })

  it('takes over the socket of a daemon that died', async () => {
    const path = join(temporaryDirectory(), API_SOCKET)
    spawnSync(process.execPath, [
      '-e',
      'net.createServer().listen(process.argv[1], () => process.kill(process.pid, 9))',
      path,
    ])
    expect(statSync(path).isSocket()).toBe(true)
    const trace = await openTrace(await serve(new FakeTracer(), path), 5)
    trace.close()
  })
})
