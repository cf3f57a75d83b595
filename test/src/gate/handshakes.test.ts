// The limits on connections without a certificate.
import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { expect, test } from 'vitest'
import { Handshakes, MAX_HANDSHAKES } from '../../../src/gate/handshakes.ts'

function newHandshakes() {
  const handshakes = new Handshakes()
  const closedPorts: number[] = []
  let lastPort = 0
  const connect = (remoteAddress: string): Socket => {
    const remotePort = ++lastPort
    const ends = { remoteAddress, remotePort, localAddress: '192.0.2.1' }
    const socket = Object.assign(new EventEmitter(), ends, { destroy: () => closedPorts.push(remotePort) }) as never
    handshakes.add(socket)
    return socket
  }
  return { handshakes, closedPorts, connect }
}

test('an address with too many handshakes loses its own oldest, and a finished one does not count', () => {
  const { handshakes, closedPorts, connect } = newHandshakes()
  connect('192.0.2.2')
  handshakes.remove(connect('192.0.2.3'))
  connect('192.0.2.3').emit('close')
  for (let count = 0; count < 258; count++) connect('192.0.2.3')
  expect(closedPorts).toEqual([4, 5])
})

test('the oldest of all makes room for a handshake of another address', () => {
  const { handshakes, closedPorts, connect } = newHandshakes()
  for (let count = 0; count < MAX_HANDSHAKES + 2; count++) connect(`2001:db8::${count}`)
  expect(closedPorts).toEqual([1, 2])
  handshakes.closeAll()
  expect(closedPorts).toHaveLength(MAX_HANDSHAKES + 2)
})
