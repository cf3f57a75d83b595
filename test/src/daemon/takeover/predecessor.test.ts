// A successor against running daemons that this test plays, over a real local socket.
import { once } from 'node:events'
import { closeSync, fstatSync, openSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import { expect, onTestFinished, test } from 'vitest'
import { RestartNeededError } from '../../../../src/daemon/node/inherited-node.ts'
import { ApiServer } from '../../../../src/daemon/observe/api-server.ts'
import { Channel, type Offer, PROTOCOL, UPGRADE_RESPONSE } from '../../../../src/daemon/takeover/channel.ts'
import { Predecessor } from '../../../../src/daemon/takeover/predecessor.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const service = { NOTIFY_SOCKET: undefined, WATCHDOG_USEC: undefined, INVOCATION_ID: undefined }
const OWN = { version: '0.10.0', flags: { '--workers': '1', '--newer': 'on' }, service }

/** Connects to a daemon that makes this offer; `channel` is the daemon's end. */
async function offered(changes: Partial<Offer> = {}, fds: readonly number[] = []) {
  const stateDirectory = temporaryDirectory()
  let channel!: Channel
  const server = new ApiServer({
    path: `${stateDirectory}/api.sock`,
    tracer: () => null,
    status: () => expect.unreachable(),
    onTakeover: (stream) => {
      channel = new Channel(stream, UPGRADE_RESPONSE)
      channel.send({ type: 'offer', ...OWN, descriptors: [], ...changes } as Offer, fds)
    },
  })
  await server.start()
  onTestFinished(() => {
    server.stop()
    channel.close()
  })
  return { predecessor: (await Predecessor.connect({ stateDirectory }, OWN))!, channel }
}

test('descriptors arrive by name, also more than one message of the kernel holds', async () => {
  const [many, one] = ['/dev/null', '/dev/zero'].map((path) => openSync(path, 'r'))
  const sent = [...Array(300).fill(many), one]
  const { predecessor } = await offered({ descriptors: Object.entries({ many: 300, none: 0, one: 1 }) }, sent)
  const fds = [...predecessor.descriptors.values()]
  onTestFinished(() => [many!, one!, ...fds.flat()].forEach((fd) => void closeSync(fd)))
  expect(fds.map(({ length }) => length)).toEqual([300, 0, 1])
  expect(fds.flat().map((fd) => fstatSync(fd).rdev)).toEqual(sent.map((fd) => fstatSync(fd).rdev))
  expect(predecessor.name).toBe(`pid ${process.pid}`)
})

test('the protocol decides whether a successor is accepted, not its version or a flag that the daemon does not know', async () => {
  await offered({ version: '0.9.7', flags: { '--workers': '1' } })
  await offered({ version: '7.0.0', protocol: PROTOCOL, flags: { '--later': 'on' } })
  const refusal = await offered({ version: '7.0.0', protocol: PROTOCOL + 1 }).catch((error: Error) => error)
  expect(refusal).toBeInstanceOf(RestartNeededError)
  expect(String(refusal)).toContain(`version 7.0.0 uses takeover protocol ${PROTOCOL + 1}`)
})

test('a successor that was given up on fails, also when its start has succeeded', async () => {
  const { predecessor, channel } = await offered()
  const replacing = predecessor.replace(Promise.resolve())
  expect(await channel.receive(10_000)).toEqual({ type: 'ready' })
  channel.send({ type: 'abort', why: 'too late' })
  await expect(replacing).rejects.toThrow('too late')
  expect(channel.send({ type: 'done' })).toBe(false)
})

test.each<[string, RequestListener, number]>([
  ['does not support takeovers', (_, response) => response.writeHead(404).end(), 10_000],
  ['does not answer', () => {}, 50],
])('a daemon that %s is named as such', async (message, answer, limitMs) => {
  const stateDirectory = temporaryDirectory()
  const server = createServer(answer).listen(`${stateDirectory}/api.sock`)
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  await expect(Predecessor.connect({ stateDirectory }, OWN, limitMs)).rejects.toThrow(message)
})
