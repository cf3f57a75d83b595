// Servers on loopback that tell a client of the Kubernetes API how it has arrived, and proxies in front of them.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer as httpServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as httpsServer } from 'node:https'
import { type AddressInfo, connect, type Server, type Socket, createServer as tcpServer } from 'node:net'
import { type Duplex, pipeline } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import { gzipSync } from 'node:zlib'
import { onTestFinished } from 'vitest'
import type { TlsFiles } from '../etcd/etcd-server.ts'

/** Resolves with the port. Call inside a test. */
async function listen(server: Server, address = '127.0.0.1'): Promise<number> {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket))
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  await once(server.listen(0, address), 'listening')
  return (server.address() as AddressInfo).port
}

function pemOf({ cert, key }: TlsFiles) {
  return { cert: readFileSync(cert), key: readFileSync(key) }
}

/** Answers with the headers, each as a list, with the name in the client's certificate, and with the server name of TLS. */
function echo({ headersDistinct, headers, socket, url }: IncomingMessage, response: ServerResponse): void {
  const tls = socket as Partial<TLSSocket>
  const client = tls.getPeerCertificate?.().subject?.CN ?? null
  const isCompressed = headers['accept-encoding'] === 'gzip'
  const seen = { authorization: [], ...headersDistinct, url, client, sni: tls.servername || null, isCompressed }
  // Node has read the bytes of the headers as Latin-1.
  const body = Buffer.from(JSON.stringify(seen), 'latin1')
  response.writeHead(200, isCompressed ? { 'content-encoding': 'gzip' } : {}).end(isCompressed ? gzipSync(body) : body)
}

/** Without `tls` it speaks plain HTTP. */
export function echoServer(tls: TlsFiles | null, address?: string): Promise<number> {
  if (tls === null) return listen(httpServer(echo))
  return listen(httpsServer({ ...pemOf(tls), requestCert: true, rejectUnauthorized: false }, echo), address)
}

function relay(client: Duplex, port: number): void {
  pipeline(client, connect(port, '127.0.0.1'), client, () => {})
}

/** A proxy that leads every tunnel to its port on loopback, and records its target. It echoes other requests. */
export async function httpProxy(tls: TlsFiles | null = null, status = 200) {
  const tunnels: string[] = []
  const server = tls === null ? httpServer(echo) : httpsServer(pemOf(tls), echo)
  server.on('connect', ({ url = '', headers }: IncomingMessage, client: Duplex) => {
    tunnels.push([url, headers['proxy-authorization'], headers.authorization].filter(Boolean).join(' '))
    client.write(`HTTP/1.1 ${status} Answer\r\n\r\n`)
    relay(client, Number(url.split(':').at(-1)))
  })
  return { address: `127.0.0.1:${await listen(server)}`, tunnels }
}

/** As {@link httpProxy}, for SOCKS5 without authentication (RFC 1928). It records the port. */
export async function socksProxy() {
  const ports: number[] = []
  const server = tcpServer(async (client) => {
    await once(client, 'data')
    client.write(Buffer.from([5, 0]))
    const [request] = (await once(client, 'data')) as [Buffer]
    ports.push(request.readUInt16BE(request.length - 2))
    client.write(Buffer.from([5, 0, 0, 1, 0, 0, 0, 0, 0, 0]))
    relay(client, ports.at(-1)!)
  })
  return { address: `127.0.0.1:${await listen(server)}`, ports }
}
