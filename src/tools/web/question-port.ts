// The destination port of the packet that Map and Why imagine.
import { usageError } from '../../base/errors.ts'
import { sanitize } from '../../base/text.ts'

/** For a question without a port: HTTP and DNS. */
export const DEFAULT_QUESTION_PORTS = { tcp: 80, udp: 53 } as const
/** In the simulation, UDP goes to an echo server (RFC 862). */
export const DEFAULT_SIMULATED_PORTS = { tcp: 80, udp: 7 } as const

/** Returns `undefined` for an empty text. @throws FlanneletteError `usage` */
export function parseQuestionPort(text: string): number | undefined {
  if (text === '') return undefined
  const port = Number(text)
  if (/^\d+$/.test(text) && port >= 1 && port <= 65535) return port
  throw usageError(`"${sanitize(text)}" is not a port`, 'Give a whole number from 1 to 65535.')
}
