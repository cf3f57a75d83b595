// The client of a program's socket, against a server that misbehaves. test/netns has wireguard-go.
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { changeProgram, readProgram } from '../../../../../src/daemon/backend/wireguard/program-socket.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { keyOf } from '../../../../support/host/wireguard-leases.ts'

async function serve(answer: (socket: Socket, request: string) => void): Promise<string> {
  const path = `${temporaryDirectory()}/wg.sock`
  const server = createServer((socket) =>
    socket.on('error', () => {}).once('data', (bytes) => answer(socket, `${bytes}`)),
  )
  onTestFinished(() => void server.close())
  await once(server.listen(path), 'listening')
  return path
}

test('an answer may arrive in pieces', async () => {
  const text = `listen_port=7\npublic_key=${'02'.repeat(32)}\nallowed_ip=fd00:0:0:2:0::/64\nrx_bytes=9\nerrno=0\n\n`
  const path = await serve((socket) =>
    socket.write(text.slice(0, -4), () => setTimeout(() => socket.write(text.slice(-4)), 5)),
  )
  const { privateKey, port, peers } = await readProgram(path)
  expect([privateKey, port]).toEqual([null, 7])
  expect(peers.get(keyOf(2))).toMatchObject({ subnets: ['fd00:0:0:2::/64'], receivedBytes: 9, endpoint: null })
})

test('a peer gets the PSK and only its subnets, and a removed one goes', async () => {
  let received = ''
  const path = await serve((socket, request) => {
    received = request
    socket.write('errno=0\n\n')
  })
  const access = { presharedKey: keyOf(9), subnets: ['10.244.2.0/24'] }
  const peer = { publicKey: keyOf(2), access, endpoint: null, keepaliveSeconds: 0 }
  await changeProgram(path, { removed: [keyOf(3)], changed: [peer] })
  expect(received.trimEnd().split('\n')).toEqual([
    'set=1',
    `public_key=${'03'.repeat(32)}`,
    'remove=true',
    `public_key=${'02'.repeat(32)}`,
    `preshared_key=${'09'.repeat(32)}`,
    'replace_allowed_ips=true',
    'allowed_ip=10.244.2.0/24',
    'persistent_keepalive_interval=0',
  ])
})

test('an entry that only gains subnets keeps its list meanwhile', async () => {
  let received = ''
  const path = await serve((socket, request) => {
    received = request
    socket.write('errno=0\n\n')
  })
  const access = { presharedKey: null, subnets: ['10.244.2.0/24'] }
  const peer = { publicKey: keyOf(2), access, keepsSubnets: true, endpoint: null, keepaliveSeconds: 0 } as const
  await changeProgram(path, { removed: [], changed: [peer] })
  expect(received).toContain('allowed_ip=10.244.2.0/24')
  expect(received).not.toContain('replace_allowed_ips')
})

test('a refusal is named, without the request', async () => {
  const path = await serve((socket) => socket.write('errno=-98\n\n'))
  const change = changeProgram(path, { privateKey: keyOf(5), removed: [], changed: [] })
  await expect(change).rejects.toMatchObject({ message: `the program at ${path} refused a request (EADDRINUSE)` })
})

test('a program that hangs is told from one that has ended', async () => {
  await expect(readProgram(await serve(() => {}), 20)).rejects.toMatchObject({ isHung: true })
  await expect(readProgram(await serve((socket) => socket.end('listen_')))).rejects.toMatchObject({ isHung: false })
  await expect(readProgram(`${temporaryDirectory()}/none`)).rejects.toMatchObject({ isHung: false })
})
