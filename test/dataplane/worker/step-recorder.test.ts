// The recorder behind live traces: a limited number of steps, with the time and the bytes of each.
import { describe, expect, it } from 'vitest'
import { StepRecorder } from '../../../dataplane/worker/step-recorder.ts'
import { enginePair } from '../../support/engine/engine-pair.ts'
import { icmpEcho, superFromTun, tcpPacket } from '../../support/engine/packets.ts'
import { packetsOf } from '../../support/engine/resplit.ts'
import { vxlanFrame } from '../../support/wire/vxlan-frame.ts'

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

function recording(steps: number) {
  const { memory, a } = enginePair()
  let time = 0n
  const recorder = new StepRecorder(memory, steps, () => ++time)
  a.engine.setSink(recorder)
  return { a, recorder }
}

describe('a recorder', () => {
  it('keeps steps in order, with the time of each', () => {
    const { a, recorder } = recording(100)
    a.send(icmpEcho())
    const steps = recorder.take()
    expect(steps.map(({ step }) => step.kind)).toEqual(['tun-read', 'lookup', 'fit', 'encap', 'send'])
    expect(steps.map(({ timeNs }) => timeNs)).toEqual([1n, 2n, 3n, 4n, 5n])
    expect(recorder.isFull).toBe(false)
  })

  it('keeps the bytes of what was read and of what was made from it', () => {
    const { a, recorder } = recording(100)
    a.send(icmpEcho())
    const [read, lookup, , encap] = recorder.take()
    expect(read!.snap).toBe(hex(icmpEcho()))
    expect(lookup!.snap).toBe('')
    expect(encap!.snap).toBe(hex(vxlanFrame(icmpEcho())))
  })

  it('keeps the headers of each segment with its own payload', () => {
    const { a, recorder } = recording(100)
    const payload = Uint8Array.from({ length: 410 }, (_, index) => index % 251)
    const read = superFromTun(tcpPacket({ payload, checksum: 'partial' }), 200)
    a.sendFromTun(read)
    const steps = recorder.take()
    const snaps = (kind: string) => steps.filter(({ step }) => step.kind === kind).map(({ snap }) => snap)
    expect(snaps('segment')).toEqual(packetsOf(read).map((packet) => hex(packet.slice(0, 192))))
    expect(snaps('encap')).toEqual(packetsOf(read).map((packet) => hex(vxlanFrame(packet).slice(0, 192))))
  })

  it('stamps a send and a write before their calls, and gives a write the size of the inner packet', () => {
    let calls = 0n
    const { memory, a, b } = enginePair({
      wrapSocket: (socket) => ({
        maxSegments: 1,
        receive: () => 0,
        send: (batch) => {
          calls += 1n
          socket.send(batch)
        },
      }),
      refuseWrite: () => {
        calls += 1n
        return 0
      },
    })
    const recorder = new StepRecorder(memory, 100, () => calls)
    for (const { engine } of [a, b]) engine.setSink(recorder)
    a.send(icmpEcho())
    expect(recorder.take().at(-1)).toMatchObject({ timeNs: 0n, step: { kind: 'send', bytes: 106 } })
    b.receive()
    expect(recorder.take().at(-1)).toMatchObject({ timeNs: 1n, step: { kind: 'tun-write', bytes: 84 } })
  })

  it('stamps sends that complete later with the start of each', () => {
    const { recorder } = recording(100)
    const sent = { kind: 'send', address: 1, port: 1, packets: 1, bytes: 106, segmentSize: 0, errno: 0 } as const
    for (const message of [7, 8]) recorder.beforeSend(message)
    for (const message of [8, 7]) recorder.step({ ...sent, message })
    expect(recorder.take().map(({ timeNs }) => timeNs)).toEqual([2n, 1n])
  })

  it('truncates the bytes of large packets', () => {
    const { a, recorder } = recording(1)
    a.send(icmpEcho({ payload: new Uint8Array(1000) }))
    expect(recorder.take()[0]!.snap).toBe(hex(icmpEcho({ payload: new Uint8Array(1000) }).slice(0, 192)))
  })

  it('stops at the requested number', () => {
    const { a, recorder } = recording(3)
    a.send(icmpEcho(), icmpEcho())
    expect(recorder.isFull).toBe(true)
    expect(recorder.take()).toHaveLength(3)
  })

  it('returns each step once', () => {
    const { a, recorder } = recording(100)
    a.send(icmpEcho())
    recorder.take()
    expect(recorder.take()).toEqual([])
  })
})
