// Checks the recording that a page sends back, because `why` hands its addresses to `ip`.
import {
  DROP_REASON_NAMES,
  parseIpAddress,
  parseIpPrefix,
  parseMac,
  TUNNEL_HEADERS,
} from '../../../../dataplane/index.ts'
import { usageError } from '../../../base/errors.ts'
import { parseJsonObject } from '../../../base/json-object.ts'
import { MAX_RECORDED_BYTES, type RecordedPass, type Recording } from '../../why/hops/recording.ts'

type Check = (value: unknown) => boolean

const MAX_NAME_LENGTH = 253
const MAX_PACKET_BYTES = 65535
const HEX = new RegExp(`^([\\da-f]{2}){0,${MAX_RECORDED_BYTES}}$`)

function text(isValid: (text: string) => boolean): Check {
  return (value) => typeof value === 'string' && isValid(value)
}

function upTo(largest: number): Check {
  return (value) => Number.isInteger(value) && Number(value) >= 0 && Number(value) <= largest
}

function oneOf(...allowed: readonly unknown[]): Check {
  return (value) => allowed.includes(value)
}

function orNull(check: Check): Check {
  return (value) => value === null || check(value)
}

function object(fields: Readonly<Record<string, Check>>): Check {
  return (value) => Object.entries(fields).every(([key, check]) => check(Object(value)[key]))
}

const isName = text((name) => name.length <= MAX_NAME_LENGTH)
const isMac = orNull(text((mac) => parseMac(mac) !== null))
const isSocket = object({ address: text((address) => parseIpAddress(address) !== null), port: orNull(upTo(65535)) })
const isPass = object({
  host: isName,
  device: isName,
  direction: oneOf('inbound', 'outbound'),
  encapsulation: oneOf(...Object.keys(TUNNEL_HEADERS)),
  isObserved: oneOf(true),
  local: isSocket,
  peer: orNull(isSocket),
  subnet: orNull(text((subnet) => parseIpPrefix(subnet) !== null)),
  vxlan: orNull(object({ vni: upTo(2 ** 24 - 1), sourceMac: isMac, destinationMac: isMac })),
  reason: oneOf(null, ...DROP_REASON_NAMES),
  packet: object({ hex: text((hex) => HEX.test(hex)), length: upTo(MAX_PACKET_BYTES) }),
} satisfies Record<keyof RecordedPass, Check>)
const isRecording = object({
  passes: (passes) => Array.isArray(passes) && [1, 2].includes(passes.length) && passes.every(isPass),
  isMissed: oneOf(true, false),
  ageMs: upTo(Number.MAX_SAFE_INTEGER),
})

/** @throws FlanneletteError `usage` */
export function parseRecording(json: string): Recording {
  const value: unknown = parseJsonObject(json)
  if (isRecording(value)) return value as Recording
  throw usageError('"recording" is not a recorded packet', 'Reload the page, and choose the packet again.')
}
