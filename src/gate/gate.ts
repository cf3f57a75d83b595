// The gate of a member of the store: the only way to its etcd from another host. It ends TLS, tells root, hosts and tokens apart
// by their certificates, and closes the connections of a certificate as soon as that is revoked.
//
// Its port is open only while that of etcd is, so to other hosts the two look like one server.

import { constants, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { createServer, type Server, type TLSSocket } from 'node:tls'
import { type Clock, delay } from '../base/clock.ts'
import { peerCertificate } from '../base/peer-certificate.ts'
import type { GateSettings, Roster } from '../model/state/keeper-messages.ts'
import { Client, type ClientKind, type Commons, newCommons } from './client.ts'
import { Refusal } from './grpc.ts'
import { type GateParts, GrpcConnection } from './grpc-connection.ts'
import { Handshakes, MAX_HANDSHAKES } from './handshakes.ts'
import type { KeeperLink } from './keeper-link.ts'
import { MemberEtcd } from './member-etcd.ts'
import { createPageServer, servePage } from './pages.ts'
import { failedLogin } from './rights.ts'
import { LeaseWatches } from './shared-watch.ts'

const RETRY_MS = 200
const HANDSHAKE_MS = 20_000
/** A token only lets a host in. */
const TOKEN_CONNECTION_MS = 3_600_000
/** The kernel probes a connection that is idle for so long. */
const KEEPALIVE_MS = 60_000

export class Gate implements GateParts {
  readonly keeper: KeeperLink
  readonly etcd: MemberEtcd
  readonly watches: LeaseWatches
  readonly #clock: Clock
  readonly #server: Server
  readonly #pages = createPageServer()
  readonly #clients = new Map<string, Client>()
  readonly #clientOf = new WeakMap<Socket, Client>()
  readonly #handshakes = new Handshakes()
  readonly #commons: Commons
  #settings: GateSettings
  #revoked: ReadonlySet<string>

  constructor(settings: GateSettings, keeper: KeeperLink, clock: Clock) {
    this.keeper = keeper
    this.etcd = new MemberEtcd(settings)
    this.watches = new LeaseWatches(this.etcd, settings.leases, clock)
    this.#clock = clock
    this.#settings = settings
    this.#revoked = new Set(settings.revoked)
    this.#commons = newCommons(clock)
    this.#server = createServer({
      ...tlsOptions(settings),
      requestCert: true,
      rejectUnauthorized: true,
      ALPNProtocols: ['h2', 'http/1.1'],
      handshakeTimeout: HANDSHAKE_MS,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEPALIVE_MS,
    })
    this.#server.on('connection', (socket: Socket) => this.#handshakes.add(socket))
    this.#server.on('tlsClientError', (_, socket) => socket.destroy())
    this.#server.on('secureConnection', (socket) => this.#accept(socket))
    this.#pages.on('request', (request, response) => {
      void servePage(request, response, this.#clientOf.get(request.socket)!, this)
    })
  }

  get readable(): GateSettings['readable'] {
    return this.#settings.readable
  }

  /** Never ends. */
  async run(): Promise<void> {
    let lastFailure = ''
    for (;;) {
      const connection = await this.etcd.probe()
      if (connection === null) this.#close()
      try {
        if (connection !== null) await this.#listen()
        await connection?.closed
      } catch (error) {
        const { message } = error as Error
        if (message !== lastFailure) this.keeper.log(`cannot open the port of the store: ${message}`)
        lastFailure = message
        await delay(this.#clock, HANDSHAKE_MS)
      }
      if (connection === null) await delay(this.#clock, RETRY_MS)
    }
  }

  /** The address and the ports stay. */
  configure(settings: GateSettings): void {
    const previous = this.#settings
    this.#settings = settings
    this.#revoked = new Set(settings.revoked)
    if (JSON.stringify(tlsOptions(settings)) !== JSON.stringify(tlsOptions(previous))) {
      this.#server.setSecureContext(tlsOptions(settings))
    }
    this.etcd.setCertificates(settings)
    const hasNewTokens = settings.tokenAuthority !== previous.tokenAuthority
    for (const client of this.#clients.values()) {
      if (!this.#revoked.has(client.serial) && !(hasNewTokens && client.kind === 'token')) continue
      client.closeConnections()
      this.#clients.delete(client.serial)
    }
  }

  /** A call is checked only at its start, so this ends the watches that the roster no longer covers. */
  setRoster(roster: Roster | null): void {
    this.keeper.setRoster(roster)
    const { hosts } = this.keeper
    for (const { kind, serial, watchEnds } of this.#clients.values()) {
      if (hosts !== null && (kind !== 'host' || hosts.has(serial))) continue
      const refusal = hosts === null ? new Refusal('unavailable', 'the member has lost the store') : failedLogin()
      for (const end of watchEnds) end(refusal)
    }
  }

  async #listen(): Promise<void> {
    if (this.#server.listening) return
    const { address, port } = this.#settings
    await once(this.#server.listen({ port, backlog: MAX_HANDSHAKES, ...(address && { host: address }) }), 'listening')
  }

  #close(): void {
    if (!this.#server.listening) return
    this.#server.close()
    this.#handshakes.closeAll()
    for (const client of this.#clients.values()) client.closeConnections()
  }

  #accept(socket: TLSSocket): void {
    this.#handshakes.remove(socket)
    // An error ends only this connection.
    socket.on('error', () => {})
    const certificate = peerCertificate(socket)
    const client = certificate && this.#identify(certificate)
    // Nodes recognise a revocation by a connection that is closed right after its handshake.
    if (!client) return void socket.destroy()
    client.addConnection(socket)
    if (client.kind === 'token') {
      const leftMs = Date.parse(certificate.validTo) - this.#clock.wallMs()
      const timer = this.#clock.after(Math.min(leftMs, TOKEN_CONNECTION_MS), () => socket.destroy())
      socket.once('close', () => timer.cancel())
    }
    if (socket.alpnProtocol === 'h2') return void new GrpcConnection(socket, client, this)
    this.#clientOf.set(socket, client)
    this.#pages.emit('connection', socket)
  }

  #identify(certificate: X509Certificate): Client | null {
    const { hostAuthority, tokenAuthority, rootSerial } = this.#settings
    const serial = certificate.serialNumber.toLowerCase()
    const isSignedBy = (authority: string): boolean => certificate.verify(new X509Certificate(authority).publicKey)
    let kind: ClientKind | null = null
    if (isSignedBy(hostAuthority)) kind = serial === rootSerial ? 'root' : 'host'
    else if (isSignedBy(tokenAuthority)) kind = 'token'
    if (kind === null || this.#revoked.has(serial)) return null
    const client = this.#clients.get(serial) ?? new Client(kind, serial, this.#commons, this.#clock)
    this.#clients.set(serial, client)
    return client.kind === kind ? client : null
  }
}

/** Without tickets each connection shows its certificate. */
function tlsOptions({ chain, key, hostAuthority, tokenAuthority }: GateSettings) {
  return { cert: chain, key, ca: [hostAuthority, tokenAuthority], secureOptions: constants.SSL_OP_NO_TICKET }
}
