// The truth about the usual paths of a node: transfers from real servers, made without any code of doctor.
import { createSocket, type Socket } from 'node:dgram'
import { createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { orNull } from '../../../src/base/or-null.ts'
import type { ConnectionRow } from '../../../src/tools/doctor/connection.ts'
import { connectFrom, inNetwork } from '../host/namespace-socket.ts'
import type { ClusterNode } from './cluster-node.ts'

interface TruePath {
  readonly client: string
  readonly server: string
  readonly address: string
  readonly port: number
}

/** Allows for two retransmissions of the SYN. */
const WAIT_MS = 3500
const DNS_PORT = 53
const RESEND_MS = 250
const SAMPLE_MS = 2000
const POD_ADDRESSES = ['10.244.1.2', '10.244.1.3'] as const

export class TruePaths {
  /** Bytes that the TCP servers have received. The clients of this class send none. */
  receivedBytes = 0
  readonly #paths = new Map<string, TruePath>()

  constructor({ own, peer, pods }: ClusterNode) {
    const add = (name: string, client: string, server: string, address: string, port = 80) =>
      this.#paths.set(name, { client, server, address, port })
    for (const [index, pod] of pods.entries()) {
      const address = POD_ADDRESSES[index]!
      add(`gateway ${address}`, pod, own.host.namespace, '10.244.1.1')
      add(`pod ${address}`, pod, pods[1 - index]!, POD_ADDRESSES[1 - index]!)
      add(`peer ${address}`, pod, peer.pod.namespace, '10.244.2.2')
      add(`dns ${address}`, pod, peer.pod.namespace, '10.96.0.10', DNS_PORT)
      add(`api ${address}`, pod, peer.host.namespace, '10.96.0.1', 443)
      add(`host ${address}`, own.host.namespace, pod, address)
      add(`inbound ${address}`, peer.pod.namespace, pod, address)
    }
    add('peer of the host', own.host.namespace, peer.pod.namespace, '10.244.2.2')
    add('published', peer.host.namespace, pods[0], '192.0.2.1', 8080)
    for (const namespace of [own.host.namespace, peer.pod.namespace, ...pods]) this.#serve(namespace, 80)
    this.#serve(peer.pod.namespace, DNS_PORT)
    const dns = udpSocketIn(peer.pod.namespace, DNS_PORT)
    dns.on('message', (message, { port, address }) => dns.send(message, port, address))
    onTestFinished(() => void dns.close())
    this.#serve(peer.host.namespace, 6443)
  }

  get names(): string[] {
    return [...this.#paths.keys()]
  }

  /** Resolves with those of the paths that fail. */
  async failing(names = this.names): Promise<string[]> {
    const results = await Promise.all(names.map((name) => works(this.#paths.get(name)!)))
    return names.filter((_, index) => !results[index])
  }

  /** Resolves with the result of `work`, and with those of the paths that have failed at any time while it ran. */
  async failingDuring<T>(work: Promise<T>, names: string[]): Promise<[T, string[]]> {
    const rounds: Promise<string[]>[] = []
    const timer = setInterval(() => rounds.push(this.failing(names)), SAMPLE_MS)
    const result = await work.finally(() => clearInterval(timer))
    return [result, (await Promise.all(rounds)).flat()]
  }

  /** A server sends the name of its namespace, so that a redirected connection does not count. */
  #serve(namespace: string, port: number): void {
    const server = createServer((socket) => {
      socket.on('error', () => socket.destroy())
      socket.on('data', (data) => {
        this.receivedBytes += data.length
      })
      socket.unref().end(namespace)
    })
    inNetwork(namespace, () => server.listen(port))
    onTestFinished(() => void server.close())
  }
}

/** Returns the name of the path that a row of doctor is about. */
export function pathName({ path, bridge, source, destination }: ConnectionRow): string {
  if (path === 'published') return path
  if (bridge === null) return `${path} of the host`
  return `${path} ${path === 'host' ? destination : source}`
}

async function works(path: TruePath): Promise<boolean> {
  const results = await Promise.all([transfers(path), path.port !== DNS_PORT || echoes(path)])
  return !results.includes(false)
}

/** With this lookup the socket is made at once, while the thread is in the namespace. */
function udpSocketIn(namespace: string, port: number): Socket {
  const socket = createSocket({ type: 'udp4', lookup: (address, _, done) => done(null, address, 4) })
  return inNetwork(namespace, () => socket.bind(port))
}

async function echoes({ client, address, port }: TruePath): Promise<boolean> {
  const socket = udpSocketIn(client, 0)
  const reply = new Promise<boolean>((resolve) => socket.once('message', () => resolve(true)))
  let isEchoed = false
  for (let waitedMs = 0; waitedMs < WAIT_MS && !isEchoed; waitedMs += RESEND_MS) {
    // A refused send counts as a lost datagram.
    socket.send('query', port, address, () => {})
    isEchoed = await Promise.race([reply, pause(RESEND_MS, false)])
  }
  socket.close()
  return isEchoed
}

async function transfers({ client, server, address, port }: TruePath): Promise<boolean> {
  // connect(2) fails at once without a route.
  const socket = orNull(() => connectFrom(client, [address, port]))
  if (socket === null) return false
  const result = await new Promise<boolean>((resolve) => {
    socket.on('data', (data) => resolve(String(data) === server))
    socket.on('error', () => resolve(false))
    socket.on('end', () => resolve(false))
    // After a stall of this process, its servers need a moment to answer the connections that have arrived.
    socket.setTimeout(WAIT_MS, () => setTimeout(resolve, 200, false))
  })
  socket.destroy()
  return result
}
