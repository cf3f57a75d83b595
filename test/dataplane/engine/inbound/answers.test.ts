// Which packets of a peer prove that it receives the packets of this node.
import { expect, test } from 'vitest'
import { Answers } from '../../../../dataplane/engine/inbound/answers.ts'
import { InnerPacket } from '../../../../dataplane/engine/inner/inner-packet.ts'
import * as tcp from '../../../../dataplane/wire/tcp.ts'
import { type TcpOptions, tcpPacket, udpPacket } from '../../../support/engine/packets.ts'

const { FLAG_ACK: ACK, FLAG_SYN: SYN, FLAG_RST: RST } = tcp

function verdicts(...packets: Uint8Array[]): boolean[] {
  const bytes = new Uint8Array(2048)
  const view = new DataView(bytes.buffer)
  const answers = new Answers(view)
  return packets.map((one) => {
    bytes.set(one)
    const packet = new InnerPacket()
    expect(packet.read(view, 0, one.length)).toBeNull()
    return answers.isAnswer(packet, 2)
  })
}

const segment = (flags: number, sequence: number, acknowledgment: number, more: TcpOptions = {}) =>
  tcpPacket({ flags, sequence, acknowledgment, ...more })

test('a SYN and a datagram of UDP are not answers; SYN-ACK and a reset are', () => {
  expect(verdicts(segment(SYN, 1, 0), segment(SYN, 1, 0), udpPacket({}))).toEqual([false, false, false])
  expect(verdicts(segment(SYN | ACK, 1, 1))).toEqual([true])
  expect(verdicts(segment(RST | ACK, 0, 1))).toEqual([true])
})

test('progress of a connection is an answer, also where its numbers wrap', () => {
  const last = 2 ** 32 - 1
  expect(verdicts(segment(ACK, last, last), segment(ACK, 5, last), segment(ACK, 5, 5))).toEqual([false, true, true])
})

test('retransmissions are not answers, also when several connections alternate', () => {
  const pair = (sequence: number) =>
    [1000, 2000].map((port) => segment(ACK, port + sequence, port, { sourcePort: port }))
  expect(verdicts(...pair(100), ...pair(0), ...pair(100), ...pair(0))).toEqual(Array(8).fill(false))
})
