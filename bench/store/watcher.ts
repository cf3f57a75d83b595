// The lightest client that etcd takes for a watching node. Real nodes do not share two cores with the store, and a client with
// node:http2 would cost as much as the server. This one sends one request of HTTP/2 (RFC 9113), and decodes no message.
import { once } from 'node:events'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
const TYPES = { data: 0, headers: 1, settings: 4, windowUpdate: 8 }
const ACK = 1
const END_HEADERS = 4
/** No run fills a window of this size. */
const WINDOW = [0x40, 0, 0, 0]
const INITIAL_WINDOW_SIZE = [0, 4]
const received = Buffer.alloc(65_536)

function frame(type: keyof typeof TYPES, flags: number, stream: number, payload: Uint8Array | number[]): Buffer {
  return Buffer.from([0, payload.length >> 8, payload.length & 255, TYPES[type], flags, 0, 0, 0, stream, ...payload])
}

/** Returns a literal header without indexing (RFC 7541, 6.2.2), whose texts are shorter than 127 bytes. */
function literal([name, value]: [string, string]): number[] {
  return [0, name.length, ...Buffer.from(name), value.length, ...Buffer.from(value)]
}

/** Returns a function that takes chunks, and passes on each whole record. @param lengthOf returns the length after a head */
function splitter(headBytes: number, lengthOf: (head: Buffer) => number, onRecord: (record: Buffer) => void) {
  let rest: Buffer | null = null
  return (chunk: Buffer): void => {
    let bytes = rest === null ? chunk : Buffer.concat([rest, chunk])
    while (bytes.length >= headBytes && bytes.length >= headBytes + lengthOf(bytes)) {
      const end = headBytes + lengthOf(bytes)
      onRecord(bytes.subarray(0, end))
      bytes = bytes.subarray(end)
    }
    rest = bytes.length === 0 ? null : Buffer.from(bytes)
  }
}

/** @param onMessage gets a buffer that the next read overwrites */
export async function openWatch(
  target: ConnectionOptions,
  headers: Record<string, string>,
  message: Buffer,
  onMessage: (message: Buffer) => void,
): Promise<TLSSocket> {
  const onData = splitter(5, (head) => head.readUInt32BE(1), onMessage)
  const onFrame = (bytes: Buffer): void => {
    if (bytes[3] === TYPES.data) onData(bytes.subarray(9))
    else if (bytes[3] === TYPES.settings && bytes[4] !== ACK) socket.write(frame('settings', ACK, 0, []))
  }
  const onChunk = splitter(9, (head) => head.readUIntBE(0, 3), onFrame)
  const callback = (length: number): boolean => {
    onChunk(received.subarray(0, length))
    return true
  }
  const options = { ...target, ALPNProtocols: ['h2'], onread: { buffer: received, callback } }
  const socket = connect(options)
  const request = [
    PREFACE,
    frame('settings', 0, 0, [...INITIAL_WINDOW_SIZE, ...WINDOW]),
    frame('windowUpdate', 0, 0, WINDOW),
    frame('headers', END_HEADERS, 1, Object.entries(headers).flatMap(literal)),
    frame('data', 0, 1, message),
  ]
  socket.once('end', () => socket.destroy(new Error('the store has closed the connection of a node')))
  socket.write(Buffer.concat(request))
  await once(socket, 'secureConnect')
  return socket
}
