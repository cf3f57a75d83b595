// Probes of UDP ports on the loopback interface.
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { expect, test } from 'vitest'
import { askUdpPort } from '../../../src/host/udp-refusal.ts'

test('a port is silent while a socket listens, and refused afterwards', async () => {
  const socket = createSocket('udp4').bind(0, '127.0.0.77')
  await once(socket, 'listening')
  const { address, port } = socket.address()
  expect(await askUdpPort(address, port, '127.0.0.1', 50)).toBe('silent')
  await once(socket.close(), 'close')
  expect(await askUdpPort(address, port, '127.0.0.1', 10_000)).toBe('refused')
})

test('a probe that the kernel does not send rejects', async () => {
  await expect(askUdpPort('127.255.255.255', 8472, '127.0.0.1', 50)).rejects.toMatchObject({ syscall: 'connect' })
})
