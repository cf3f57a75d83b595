// Says whether the client of a TCP connection waits for the server. No outcome here is a failure, because a long poll or an
// idle connection has the same packets as a server that hangs.
import { pluralize } from '../../base/text.ts'
import type { CaptureContext } from './capture-context.ts'
import { elapsedMs } from './observation.ts'
import { HEADER_BYTES, MAX_CLOSING_BYTES, MAX_REQUEST_BYTES, MIN_TIMEOUT_MS, type Silence } from './response-timer.ts'
import type { TcpConnection } from './tcp-connection.ts'
import { type ConnectionVerdict, pending, secondsText } from './verdict.ts'

export const LONG_WAIT_MS = 1000

/** Returns `null` if the capture may hide a packet that ended the silence. */
function lengthMs({ since, end }: Silence, { last }: TcpConnection, context: CaptureContext): number | null {
  if (since.run.filter === 'one-way' || context.hasGap(since, last, end === null ? Infinity : 0)) return null
  return elapsedMs(since, end?.packet ?? context)
}

function isLong(silenceMs: number, { end }: Silence, { roundTripMs }: TcpConnection): boolean {
  return silenceMs - (roundTripMs ?? 0) >= (end?.isByClient ? MIN_TIMEOUT_MS : LONG_WAIT_MS)
}

/** Returns the wait for the response to an acknowledged request that has none; `null` without such a request. */
function unansweredMs(connection: TcpConnection, context: CaptureContext): number | null {
  const { silence } = connection.timer
  // The latest data of a stream may be under way.
  const arrived = silence.isInStream ? silence.first : silence.since
  if (silence.after !== 'request' || !connection.fromClient.hasDelivered(arrived)) return null
  return lengthMs(silence, connection, context)
}

export function longestWaitMs(connection: TcpConnection, context: CaptureContext): number | null {
  const { first, last, timer, opening } = connection
  const mayLackPackets = first.run.filter === 'one-way' || context.hasGap(first, last, 0)
  const answeredMs = mayLackPackets ? null : timer.longestWaitMs
  const openMs = unansweredMs(connection, context)
  const connectMs = opening !== null && opening.request.count > 1 ? opening.waitMs : null
  if (openMs === null && connectMs === null) return answeredMs
  return Math.max(openMs ?? 0, answeredMs ?? 0, connectMs ?? 0)
}

/** Returns whether the packets show that the client wanted a response when the connection was closed. */
function hasGivenUp(waitMs: number, connection: TcpConnection, context: CaptureContext): boolean {
  const { isInStream, earlierWaitMs, end } = connection.timer.silence
  // A client that has waited longer before has not run into a timeout.
  if (!isInStream && (waitMs > earlierWaitMs || !end?.isByClient)) return true
  // The receiver of a healthy stream reads the end of it, and closes too.
  return end?.isByClient === true && !connection.isClosed && (context.ageMs(end.packet) ?? 0) >= LONG_WAIT_MS
}

export function unansweredRequest(connection: TcpConnection, context: CaptureContext): ConnectionVerdict | null {
  const waitMs = unansweredMs(connection, context)
  if (waitMs === null) return null
  const { silence } = connection.timer
  const { since, end, bytes } = silence
  const isCutOff =
    end?.isByClient === false &&
    !connection.isClosedByClient &&
    bytes > MAX_CLOSING_BYTES &&
    bytes <= MAX_REQUEST_BYTES &&
    connection.timer.responses > 0
  if (!isCutOff && !isLong(waitMs, silence, connection)) return null
  const arrived = `the request has arrived at ${since.destination.host}`
  const wait = secondsText(waitMs)
  if (end === null) {
    const text = `${arrived}, and the client has waited ${wait} for a response`
    return { outcome: 'waiting', text, silenceMs: connection.timer.longestSilenceMs }
  }
  if (!hasGivenUp(waitMs, connection, context))
    return {
      outcome: 'silent',
      text: `data has arrived at ${since.destination.host}, which sent none back for ${wait}`,
    }
  // Behind a loss, only a later packet of the client shows that a part of the request is missing.
  if (!end.isByClient && !connection.isClosed && connection.fromClient.latest.number < end.packet.number)
    return pending('the server has closed, and the client has not acknowledged that')
  const text = `${arrived}, but had no response when the ${end.isByClient ? 'client' : 'server'} closed after ${wait}`
  return { outcome: 'unanswered', text, origin: connection.fromServer.point ?? undefined }
}

export function slowResponse({ timer, roundTripMs, isClosed }: TcpConnection): ConnectionVerdict | null {
  const { longestWaitMs: waitMs, longestSilenceMs: silenceMs } = timer
  const limitMs = LONG_WAIT_MS + (roundTripMs ?? 0)
  if (waitMs !== null && waitMs >= limitMs) {
    const text = `the client waited ${secondsText(waitMs)} for a response`
    return { outcome: 'waited', text }
  }
  // An open stream keeps its state between the messages of the two ends.
  if (isClosed || silenceMs < limitMs) return null
  const text = `the client sent data, and got none back for ${secondsText(silenceMs)}`
  return { outcome: 'waited', text, silenceMs }
}

function isYoung({ opening, timer }: TcpConnection): boolean {
  return opening !== null && timer.isOpening
}

/** Returns whether nothing shows yet that the client has got more than a header. */
export function isUnconfirmed(connection: TcpConnection): boolean {
  if (!isYoung(connection)) return false
  const { after, bytes } = connection.timer.silence
  return after !== 'response' || (bytes >= HEADER_BYTES.min && bytes <= HEADER_BYTES.max)
}

/** Sizes cannot show that a response is complete. The evidence is that the client goes on, or that the server closes. */
export function silentConnection(connection: TcpConnection, context: CaptureContext): ConnectionVerdict | null {
  const { silence } = connection.timer
  const { after, bytes, end } = silence
  if (after === 'request' || end?.isByClient === false) return null
  const silenceMs = lengthMs(silence, connection, context)
  if (silenceMs === null || !isLong(silenceMs, silence, connection)) return null
  const mayBeCutShort = end !== null && isYoung(connection) && bytes > HEADER_BYTES.max && silenceMs >= LONG_WAIT_MS
  if (!mayBeCutShort && !isUnconfirmed(connection)) return { outcome: 'idle', text: '' }
  const period = `${secondsText(silenceMs)}${end === null ? '' : ', until the client closed'}`
  const arrived = connection.fromClient.sentBytes > 0 ? 'the request has arrived; ' : ''
  const text =
    after === 'handshake'
      ? `the connection was established, but carried no data for ${period}`
      : `${arrived}the server sent ${pluralize(bytes, 'byte')}, and then nothing for ${period}`
  return { outcome: 'silent', text, silenceMs }
}
