// Asks the kernel over netlink(7), where a program would read far more than the question needs. Node has no API for it.
import { constants } from 'node:os'
import * as libc from '../../dataplane/io/linux/libc.ts'
import {
  MSG_DONTWAIT,
  SO_SNDBUFFORCE,
  SOCK_CLOEXEC,
  SOCK_RAW,
  SOL_SOCKET,
} from '../../dataplane/io/linux/socket-constants.ts'
import { checkedCall } from './network-namespace.native.ts'

export const NETLINK_ROUTE = 0
export const NETLINK_NETFILTER = 12
const AF_NETLINK = 16
const SOL_NETLINK = 270
const NETLINK_GET_STRICT_CHK = 12
const NLM_F_REQUEST = 1
const NLM_F_DUMP = 0x300
const NLMSG_ERROR = 2
const NLMSG_DONE = 3
const MESSAGE_HEADER_BYTES = 16
const ATTRIBUTE_HEADER_BYTES = 4
/** The type of an attribute, without the flags in its upper bits. */
const NLA_TYPE_MASK = 0x3fff
/** The kernel puts at most 32 KiB into one datagram of a dump. */
const BUFFER_BYTES = 32_768
const KERNEL = new Uint8Array(Uint32Array.of(AF_NETLINK, 0, 0).buffer)
/** A tool asks three times for each pod. */
const spareBuffers: Buffer[] = []

export interface NetlinkRequest {
  readonly protocol: number
  readonly type: number
  /** The structure that precedes the attributes, in the request and in each reply. Its length is a multiple of 4. */
  readonly header: Uint8Array
  /** By type. A number is a signed word. */
  readonly attributes?: Readonly<Record<number, string | number | Uint8Array>>
  /** True if the request is for one object, and not for a dump. */
  readonly isSingle?: boolean
  /** True if the kernel must not ignore an attribute of a dump; needs Linux 4.20. */
  readonly isStrict?: boolean
}

/** Valid until the next reply is read. */
export interface NetlinkReply {
  readonly header: Buffer
  readonly attributes: Buffer
}

/** @throws Error with the errno as its code */
export function openNetlink(protocol: number): number {
  return checkedCall('socket', libc.socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, protocol))
}

/** Yields the replies one by one, so a dump of any length needs one buffer. @throws Error with the errno as its code */
export function* askKernel(request: NetlinkRequest): Generator<NetlinkReply> {
  const fd = openNetlink(request.protocol)
  try {
    if (request.isStrict) checkedCall('setsockopt', libc.setsockopt(fd, SOL_NETLINK, NETLINK_GET_STRICT_CHK, 1))
    checkedCall('sendto', libc.sendto(fd, encodeMessage(request, request.isSingle ? 0 : NLM_F_DUMP), 0, KERNEL))
    for (const { type, body } of readMessages(fd)) {
      if (type === NLMSG_ERROR || type === NLMSG_DONE) {
        checkedCall('netlink', body.readInt32LE())
        return
      }
      yield { header: body, attributes: body.subarray(request.header.length) }
    }
  } finally {
    libc.close(fd)
  }
}

/** Sends messages to which the kernel replies only if they fail. @throws Error with the errno as its code */
export function sendToKernel(fd: number, messages: Buffer): void {
  libc.setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, messages.length + BUFFER_BYTES)
  checkedCall('sendto', libc.sendto(fd, messages, 0, KERNEL))
  for (const { type, body } of readMessages(fd)) if (type === NLMSG_ERROR) checkedCall('netlink', body.readInt32LE())
}

/**
 * Yields the messages that wait in the socket, each valid until the next one. In a dump, each read makes the kernel queue the next
 * datagram. `onLoss` is called if the socket's queue was full.
 */
export function* readMessages(fd: number, onLoss?: () => void): Generator<{ type: number; body: Buffer }> {
  const buffer = spareBuffers.pop() ?? Buffer.alloc(BUFFER_BYTES)
  const sender = new Uint8Array(KERNEL.length)
  try {
    for (;;) {
      const length = libc.recvfrom(fd, buffer, MSG_DONTWAIT, sender)
      if (length === -constants.errno.ENOBUFS) onLoss?.()
      else if (length <= 0) return
      for (let at = 0; at < length; at += aligned(buffer.readUInt32LE(at))) {
        const body = buffer.subarray(at + MESSAGE_HEADER_BYTES, at + buffer.readUInt32LE(at))
        yield { type: buffer.readUInt16LE(at + 4), body }
      }
    }
  } finally {
    spareBuffers.push(buffer)
  }
}

export function encodeMessage(
  { type, header, attributes = {} }: Pick<NetlinkRequest, 'type' | 'header' | 'attributes'>,
  flags: number,
): Buffer {
  const encoded = Object.entries(attributes).map(([attributeType, value]) => {
    const data = bytesOf(value)
    const length = ATTRIBUTE_HEADER_BYTES + data.length
    return Buffer.concat([Buffer.from(Uint16Array.of(length, Number(attributeType)).buffer), data], aligned(length))
  })
  const message = Buffer.concat([Buffer.alloc(MESSAGE_HEADER_BYTES), header, ...encoded])
  message.writeUInt32LE(message.length)
  message.writeUInt16LE(type, 4)
  message.writeUInt16LE(NLM_F_REQUEST | flags, 6)
  return message
}

function bytesOf(value: string | number | Uint8Array): Uint8Array {
  if (typeof value === 'string') return Buffer.from(`${value}\0`)
  return typeof value === 'number' ? Buffer.from(Int32Array.of(value).buffer) : value
}

/** Returns the value of the first attribute of that type. */
export function attribute(attributes: Buffer, type: number): Buffer | undefined {
  for (let at = 0; at < attributes.length; at += aligned(attributes.readUInt16LE(at))) {
    if ((attributes.readUInt16LE(at + 2) & NLA_TYPE_MASK) !== type) continue
    return attributes.subarray(at + ATTRIBUTE_HEADER_BYTES, at + attributes.readUInt16LE(at))
  }
  return undefined
}

/** Returns the empty text for a missing attribute. */
export function textAttribute(attributes: Buffer, type: number): string {
  return attribute(attributes, type)?.subarray(0, -1).toString() ?? ''
}

export function countAttributes(attributes: Buffer): number {
  let count = 0
  for (let at = 0; at < attributes.length; at += aligned(attributes.readUInt16LE(at))) count++
  return count
}

export function ipAddressIn(value: Buffer): number | bigint {
  return value.length === 4 ? value.readUInt32BE() : (value.readBigUInt64BE() << 64n) | value.readBigUInt64BE(8)
}

function aligned(bytes: number): number {
  return (bytes + 3) & ~3
}
