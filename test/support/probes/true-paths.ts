// The truth about the usual paths of a node: transfers from real servers, made without any code of doctor.

import { createSocket, type Socket } from 'node:dgram'
import { createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { orNull } from '../../../src/base/or-null.ts'
import type { ConnectionRow } from '../../../src/tools/doctor/probes/connection-row.ts'
import { connectFrom, inNetwork } from '../host/namespace-socket.ts'
import type { ClusterNode } from './cluster-node.ts'
import { podMtuBytes } from './node-layout.ts'

interface TruePath {
  readonly client: string
  readonly server: string
  readonly address: string
  readonly port: number
  /** Present if the path only tests that datagrams of this size pass where small ones do. */
  readonly datagramBytes?: number
}

/** Allows for two retransmissions of the SYN. */
const WAIT_MS = 3500
const DNS_PORT = 53
const ECHO_PORT = 7
const RESEND_MS = 250
const SAMPLE_MS = 2000
const POD_ADDRESSES = ['10.244.1.2', '10.244.1.3'] as const

export class TruePaths {
  /** Bytes that the TCP servers have received. The clients of this class send none. */
  receivedBytes = 0
  readonly #paths = new Map<string, TruePath>()

  constructor({ own, peer, pods, layout }: ClusterNode) {
    const add = (name: string, client: string, server: string, address: string, port = 80) =>
      this.#paths.set(name, { client, server, address, port })
    const addFamily = (ownPrefix: string, peerPrefix: string, suffix: string, headerBytes: number) => {
      const remotePod = `${peerPrefix}2`
      for (const [index, pod] of pods.entries()) {
        const address = `${ownPrefix}${index + 2}`
        add(`gateway ${address}`, pod, own.host.namespace, `${ownPrefix}1`)
        add(`pod ${address}`, pod, pods[1 - index]!, `${ownPrefix}${3 - index}`)
        add(`peer ${address}`, pod, peer.pod.namespace, remotePod)
        add(`host ${address}`, own.host.namespace, pod, address)
        add(`inbound ${address}`, peer.pod.namespace, pod, address)
        const large = { port: ECHO_PORT, datagramBytes: podMtuBytes(layout) - headerBytes }
        this.#paths.set(`large peer ${address}`, { ...this.#paths.get(`peer ${address}`)!, ...large })
      }
      add(`peer of the host${suffix}`, own.host.namespace, peer.pod.namespace, remotePod)
      serveEcho(peer.pod.namespace, remotePod, ECHO_PORT)
    }
    addFamily('10.244.1.', '10.244.2.', '', 28)
    if (layout.hasIpv6) addFamily('fd00:10:244:1::', 'fd00:10:244:2::', ', IPv6', 48)
    for (const [index, pod] of pods.entries()) {
      add(`dns ${POD_ADDRESSES[index]}`, pod, peer.pod.namespace, '10.96.0.10', DNS_PORT)
      add(`api ${POD_ADDRESSES[index]}`, pod, peer.host.namespace, '10.96.0.1', 443)
    }
    add('published', peer.host.namespace, pods[0], '192.0.2.1', 8080)
    for (const namespace of [own.host.namespace, peer.pod.namespace, ...pods]) this.#serve(namespace, 80)
    this.#serve(peer.pod.namespace, DNS_PORT)
    serveEcho(peer.pod.namespace, '10.244.2.2', DNS_PORT)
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
  if (bridge === null) return `${path} of the host${destination?.includes(':') ? ', IPv6' : ''}`
  return `${path} ${path === 'host' ? destination : source}`
}

function serveEcho(namespace: string, ownAddress: string, ownPort: number): void {
  const socket = udpSocketIn(namespace, ownAddress, ownPort)
  // A refused send counts as a lost datagram.
  socket.on('message', (message, { port, address }) => socket.send(message, port, address, () => {}))
  onTestFinished(() => void socket.close())
}

async function works(path: TruePath): Promise<boolean> {
  if (path.datagramBytes !== undefined) {
    const [small, large] = await Promise.all([echoes(path), echoes(path, path.datagramBytes)])
    return large || !small
  }
  const results = await Promise.all([transfers(path), path.port !== DNS_PORT || echoes(path)])
  return !results.includes(false)
}

/** With this lookup the socket is made at once, while the thread is in the namespace. */
function udpSocketIn(namespace: string, addressOfFamily: string, port: number): Socket {
  const version = addressOfFamily.includes(':') ? 6 : 4
  const socket = createSocket({
    type: `udp${version}`,
    ipv6Only: version === 6,
    lookup: (address, _, done) => done(null, address, version),
  })
  return inNetwork(namespace, () => socket.bind(port))
}

async function echoes({ client, address, port }: TruePath, bytes = 5): Promise<boolean> {
  const socket = udpSocketIn(client, address, 0)
  const reply = new Promise<boolean>((resolve) => socket.once('message', () => resolve(true)))
  let isEchoed = false
  for (let waitedMs = 0; waitedMs < WAIT_MS && !isEchoed; waitedMs += RESEND_MS) {
    // A refused send counts as a lost datagram.
    socket.send(Buffer.alloc(bytes), port, address, () => {})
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
