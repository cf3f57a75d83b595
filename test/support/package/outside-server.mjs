// The world outside a test network, on the address in the first argument: a web server, and a name server that knows only it.
// Further arguments give it another name than outside.test, and delay the name server by so many milliseconds.
import { createSocket } from 'node:dgram'
import { createServer } from 'node:http'

const [address, name = 'outside.test', delayMs = '0'] = process.argv.slice(2)

// RFC 1035 §4.1.
const HEADER_BYTES = 12
const TYPE_AND_CLASS_BYTES = 4
const LABELS = name.split('.').map((label) => String.fromCharCode(label.length) + label)
const KNOWN_QUESTION = Buffer.from(`${LABELS.join('')}\x00\x00\x01\x00\x01`, 'latin1')
const RECURSIVE_RESPONSE = [0x81, 0x80]
const TTL_AND_LENGTH = [0, 0, 0, 0, 0, 4]

const nameServer = createSocket('udp4', (query, client) => {
  const question = query.subarray(HEADER_BYTES, query.indexOf(0, HEADER_BYTES) + 1 + TYPE_AND_CLASS_BYTES)
  const isKnown = question.equals(KNOWN_QUESTION)
  const header = [...query.subarray(0, 2), ...RECURSIVE_RESPONSE, 0, 1, 0, Number(isKnown), 0, 0, 0, 0]
  const record = isKnown ? [...question, ...TTL_AND_LENGTH, ...address.split('.').map(Number)] : []
  const response = Buffer.from([...header, ...question, ...record])
  setTimeout(() => nameServer.send(response, client.port, client.address), Number(delayMs))
})
nameServer.bind(53, address)
createServer((_, response) => response.end('outside\n')).listen(80, address)
