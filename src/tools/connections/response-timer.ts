// Measures how long the client of a TCP connection waits for the server. Data of the client is a request, and the next data
// of the server is its response. Only sizes and times are read, so encryption does not matter.
import { elapsedMs, type Observation } from './observation.ts'

/** A period in which the server sends no data. */
export interface Silence {
  readonly after: 'handshake' | 'request' | 'response'
  /** The size of that request or response. */
  readonly bytes: number
  readonly since: Observation
  /** The first packet of that request or response. */
  readonly first: Observation
  /** The longest wait that had ended with a response by then. */
  readonly earlierWaitMs: number
  /** An end has gone on sending without data from the other one, so the two do not simply take turns. */
  readonly isInStream: boolean
  /** `null` while the silence lasts. */
  readonly end: { readonly packet: Observation; readonly isByClient: boolean } | null
}

/** A client that closes sooner is not taken to have timed out. */
export const MIN_TIMEOUT_MS = 250
/** A client that sends more without a response is taken to upload. */
export const MAX_REQUEST_BYTES = 16_384
/** Holds a message that announces a close: close_notify of TLS, GOAWAY of HTTP/2, Terminate of PostgreSQL. */
export const MAX_CLOSING_BYTES = 100
/** So many turns of the server may all belong to a handshake, or to the first header. */
const OPENING_RESPONSES = 3
/** From the shortest status line of HTTP to one full segment. */
export const HEADER_BYTES = { min: 17, max: 1300 }
/** An encrypted alert, such as close_notify: in TLS 1.2 with ChaCha20, in TLS 1.3, and in TLS 1.2 with AES-GCM. */
const TLS_ALERT_BYTES = [23, 24, 31]
const TLS13_ALERT_BYTES = 24
/** ChangeCipherSpec and Finished of a TLS 1.3 client, with SHA-256 and with SHA-384 (RFC 8446 §4.4.4, §D.4). */
const TLS13_FINISHED_BYTES = [64, 80]
const MIN_CLIENT_HELLO_BYTES = 200
const MAX_TICKET_BYTES = 600

/** The data that one end sends before the other end sends any. */
interface Turn {
  readonly isOfClient: boolean
  readonly first: Observation
  /** The packet from which the silence counts. */
  since: Observation
  last: Observation
  bytes: number
}

export class ResponseTimer {
  /** The turns of the server. Those of a TLS handshake count too. */
  responses = 0
  /** Of the requests that got a response. */
  longestWaitMs: number | null = null
  /** The longest time for which data of the client had none in return, also if the client sent more meanwhile. */
  longestSilenceMs = 0
  /** The end of the handshake, or else the first packet. */
  #start: Observation
  #hasHandshake = false
  #isStream = false
  #turn: Turn | null = null
  #previousRequest: Turn | null = null
  /** The silence that a short message of the client has ended. If a close follows, that message was no request. */
  #beforeClosing: Silence | null = null
  #atClose: Silence | null = null
  #mayBeTls = false
  #isTls13 = false
  /** Data of the server after its first turn. */
  #laterBytes = 0
  /** The sizes of the server's first two segments after a TLS 1.3 handshake. */
  readonly #afterFinished: number[] = []

  constructor(first: Observation) {
    this.#start = first
  }

  /** Takes the end of the handshake, from which a client waits for a server that speaks first. */
  establish(packet: Observation): void {
    this.#start = packet
    this.#hasHandshake = true
  }

  /** The silence in which the connection was closed, or else the present one. */
  get silence(): Silence {
    return this.#atClose ?? this.#silenceUntil(null)
  }

  /** Whether the first response may still be under way. Tickets and the settings of HTTP/2 take a varying number of turns. */
  get isOpening(): boolean {
    const bytesOfTurn = this.#turn?.isOfClient === false ? this.#turn.bytes : 0
    return this.responses <= OPENING_RESPONSES || (this.#mayBeTls && this.#laterBytes - bytesOfTurn <= HEADER_BYTES.max)
  }

  /** Whether the client's latest data has the size of a close_notify of TLS. */
  get endsWithAlert(): boolean {
    return this.responses > 1 && this.#turn?.isOfClient === true && TLS_ALERT_BYTES.includes(this.#turn.bytes)
  }

  /** Takes new data of the client, without copies and retransmissions. */
  addRequest(packet: Observation, bytes: number): void {
    if (bytes > MAX_CLOSING_BYTES) this.#beforeClosing = null
    else if (this.#followsPause(packet)) this.#beforeClosing = this.#silenceUntil({ packet, isByClient: true })
    const turn = this.#turn
    if (turn?.isOfClient) {
      this.#noteSilence(turn, packet)
      this.#noteStream(turn, packet)
      turn.bytes += bytes
      turn.last = packet
      // A stream to the server waits only from its end.
      if (this.responses === 0 || turn.bytes > MAX_REQUEST_BYTES) turn.since = packet
      return
    }
    const mayFollowHello = this.responses === 1 && (this.#previousRequest?.bytes ?? 0) >= MIN_CLIENT_HELLO_BYTES
    if (mayFollowHello) this.#mayBeTls = true
    if (mayFollowHello && TLS13_FINISHED_BYTES.includes(bytes)) this.#isTls13 = true
    this.#turn = { isOfClient: true, first: packet, since: packet, last: packet, bytes }
  }

  /** Takes new data of the server. */
  addResponse(packet: Observation, bytes: number): void {
    if (this.#isTls13 && this.#skipTlsMessage(bytes)) return
    if (this.#beforeClosing !== null && !TLS_ALERT_BYTES.includes(bytes)) this.#beforeClosing = null
    const turn = this.#turn
    if (turn !== null && !turn.isOfClient) {
      const mayBeHeader = this.#previousRequest !== null && this.isOpening && turn.bytes <= HEADER_BYTES.max
      // A server also sends an alert when it closes an idle connection.
      if (mayBeHeader && !TLS_ALERT_BYTES.includes(bytes)) this.#noteWait(turn.last, packet)
      this.#noteStream(turn, packet)
      if (this.#mayBeTls) this.#laterBytes += bytes
      turn.bytes += bytes
      turn.since = packet
      turn.last = packet
      return
    }
    if (turn !== null) {
      this.#noteWait(turn.last, packet)
      this.#noteSilence(turn, packet)
    } else if (this.#hasHandshake) this.#noteWait(this.#start, packet)
    if (this.#mayBeTls) this.#laterBytes += bytes
    this.responses++
    this.#previousRequest = turn
    this.#turn = { isOfClient: false, first: packet, since: packet, last: packet, bytes }
  }

  /** Takes the first FIN of an end, or a reset. */
  addClose(packet: Observation, isByClient: boolean, isReset: boolean): void {
    if (this.#atClose !== null) return
    const silence = this.#silenceUntil({ packet, isByClient })
    // A client may send its FIN right behind the request, and go on waiting.
    const mayBeHalfClose = isByClient && !isReset && silence.after === 'request'
    if (this.#followsPause(packet)) this.#atClose = silence
    else if (this.#beforeClosing !== null) this.#atClose = this.#beforeClosing
    else if (!mayBeHalfClose) this.#atClose = silence
  }

  #noteSilence({ since }: Turn, packet: Observation): void {
    this.longestSilenceMs = Math.max(this.longestSilenceMs, elapsedMs(since, packet) ?? 0)
  }

  #noteStream({ first }: Turn, packet: Observation): void {
    if ((elapsedMs(first, packet) ?? 0) >= MIN_TIMEOUT_MS) this.#isStream = true
  }

  #noteWait(since: Observation, response: Observation): void {
    const waitMs = elapsedMs(since, response)
    if (waitMs !== null) this.longestWaitMs = Math.max(this.longestWaitMs ?? 0, waitMs)
  }

  #followsPause(packet: Observation): boolean {
    return (elapsedMs(this.#turn?.last ?? this.#start, packet) ?? 0) >= MIN_TIMEOUT_MS
  }

  #silenceUntil(end: Silence['end']): Silence {
    const isInStream = this.#isStream
    const earlierWaitMs = this.longestWaitMs ?? 0
    if (this.#turn === null)
      return { after: 'handshake', bytes: 0, first: this.#start, since: this.#start, earlierWaitMs, isInStream, end }
    const { isOfClient, bytes, first, since } = this.#turn
    return { after: isOfClient ? 'request' : 'response', bytes, first, since, earlierWaitMs, isInStream, end }
  }

  /**
   * Returns whether a segment of the server is an alert or a session ticket. OpenSSL sends two tickets of equal size, often
   * after the first request has arrived. Only the second one shows that the first was no response.
   */
  #skipTlsMessage(bytes: number): boolean {
    if (bytes === TLS13_ALERT_BYTES) return true
    const sizes = this.#afterFinished
    if (sizes.length === 2) return false
    sizes.push(bytes)
    if (sizes[0] !== sizes[1] || bytes > MAX_TICKET_BYTES) return false
    const request = this.#turn?.isOfClient ? this.#turn : this.#previousRequest
    if (request === null || TLS13_FINISHED_BYTES.includes(request.bytes)) return false
    this.#turn = request
    return true
  }
}
