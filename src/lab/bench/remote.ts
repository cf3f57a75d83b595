// Both ends of `bench --between`. A client connects to `bench serve` and sends one line: `describe`, or the name of a
// responder. The server answers with a line of JSON; a responder runs until the client ends its side, and a second
// line has its result. No word of a client reaches a command line.

import { addAbortListener, once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { sanitize, withPort } from '../../base/text.ts'
import type { ListenAddress } from '../../config/options.ts'
import { RESPONDERS, type ResponderKind, startResponder } from '../responders.ts'
import type { OpenContestant } from './contestants.ts'
import { dataplaneTowards, describeMachine, linkTowards } from './machine.ts'
import type { BenchLink, BenchMachine, EndDataplane } from './result.ts'

export type BenchServer = ListenAddress

/** Without a host: all addresses. */
export type ListeningPoint = Partial<BenchServer> & Pick<BenchServer, 'port'>

/** The response to `describe`. Servers before 0.7.0 name no dataplane. */
interface Description {
  readonly machine: BenchMachine
  readonly link: BenchLink
  readonly dataplane?: EndDataplane
}

const RESPONSE_TIMEOUT_MS = 30_000
const MAX_BYTES = 4096
const MAX_CONNECTIONS = 16

/** Returns a function that reads the next line; `undefined` when the connection has ended. */
function lineReader(socket: Socket): () => Promise<string | undefined> {
  const reader = createInterface({ input: socket }).on('error', () => {})
  const lines = reader[Symbol.asyncIterator]()
  socket.setKeepAlive(true, RESPONSE_TIMEOUT_MS)
  socket.on('error', () => {}).on('close', () => reader.close())
  socket.on('timeout', () => socket.destroy(new Error('no answer')))
  socket.on('data', () => socket.bytesRead > MAX_BYTES && socket.destroy())
  return () =>
    lines.next().then(
      ({ value }) => value,
      () => undefined,
    )
}

/** @throws FlanneletteError `port-busy` */
export async function listenAt(server: Server, at: ListeningPoint): Promise<void> {
  server.maxConnections = MAX_CONNECTIONS
  await once(server.listen(at), 'listening').catch((error: NodeJS.ErrnoException) => {
    const message = `cannot listen on ${withPort(at.host ?? '*', at.port)}: ${error.code}`
    throw new FlanneletteError('port-busy', message, { remedy: 'Give an address of this host and a free port.' })
  })
}

/** Returns an address of a socket as its packets have it: a listener for both families maps IPv4 into IPv6. */
export function unmapped(address = ''): string {
  return address.replace(/^::ffff:/, '')
}

/** Serves clients until the signal fires. @throws FlanneletteError `port-busy` */
export async function serveBench(at: BenchServer, signal: AbortSignal, onListening: () => void): Promise<void> {
  const sessions = new Map<Socket, Promise<unknown>>()
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    const session = response(socket).then(
      (value) => ({ value }),
      (error) => ({ error: inOneLine(error) }),
    )
    sessions.set(socket, session)
    void session.then((last) => {
      socket.end(`${JSON.stringify(last)}\n`, () => socket.destroy())
      sessions.delete(socket)
    })
  })
  await listenAt(server, at)
  onListening()
  if (!signal.aborted) await once(signal, 'abort')
  server.close()
  for (const socket of sessions.keys()) socket.destroy()
  await Promise.all(sessions.values())
}

async function response(socket: Socket): Promise<unknown> {
  const address = unmapped(socket.localAddress)
  const client = unmapped(socket.remoteAddress)
  const nextLine = lineReader(socket.setTimeout(RESPONSE_TIMEOUT_MS))
  const request = (await nextLine()) ?? ''
  if (request === 'describe') {
    const machine = await describeMachine()
    return { machine, link: await linkTowards(client), dataplane: await dataplaneTowards(client) } satisfies Description
  }
  if (!Object.hasOwn(RESPONDERS, request)) throw new FlanneletteError('usage', 'unknown request')
  const end = await startResponder(request as ResponderKind, { address })
  socket.setTimeout(0).write('{"value":"ready"}\n')
  await nextLine()
  return end()
}

async function ask<T>(server: BenchServer, request: ResponderKind | 'describe', signal: AbortSignal) {
  const socket = connect(server)
  const listener = addAbortListener(signal, () => socket.destroy())
  const nextLine = lineReader(socket.on('close', () => listener[Symbol.dispose]()))
  const read = async (): Promise<T> => {
    socket.setTimeout(RESPONSE_TIMEOUT_MS)
    const reply = parseJsonObject((await nextLine()) ?? '') ?? {}
    const { value, error = socket.errored?.message ?? 'not an answer of bench serve' } = reply
    socket.setTimeout(0)
    if (value !== undefined) return value as T
    socket.destroy()
    const remedy = `Check that bench serve is running on ${server.host}, with the same version of flannelette.`
    throw new FlanneletteError(
      'host-command',
      `${withPort(server.host, server.port)}: ${sanitize(String(error), 300)}`,
      { remedy },
    )
  }
  let address = ''
  socket.write(`${request}\n`, () => {
    address = socket.remoteAddress ?? ''
  })
  const value = await read()
  let last: Promise<T> | undefined
  const end = () => {
    socket.end()
    last ??= read()
    return last
  }
  return { value, address, end }
}

/** Opens the path to `server`. Its links are those towards `underlay`. @throws FlanneletteError `host-command` */
export async function openRemote(
  server: BenchServer,
  underlay: BenchServer,
  signal: AbortSignal,
): Promise<OpenContestant> {
  const describe = (at: BenchServer) => ask<Description>(at, 'describe', signal)
  const { address, value } = await describe(server)
  const below = await describe(underlay)
  return {
    about: `the path from this host to ${address}`,
    address,
    pids: [],
    stateDirectories: [],
    signal,
    machine: value.machine,
    links: [await linkTowards(below.address), below.value.link],
    dataplanes: [await dataplaneTowards(address), value.dataplane ?? 'unknown'],
    respond: async (kind) => (await ask<string>({ ...server, host: address }, kind, signal)).end,
    features: async () => [],
    close: async () => {},
  }
}
