// The name servers of a site, each on the address that the first argument gives for it, as JSON. Prints a line when all listen.
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'

// RFC 1035 §4.1.
const HEADER_BYTES = 12
const MAX_UDP_BYTES = 512
const TYPE_A = 1
const RESPONSE = 0x8180
const TRUNCATED = 0x0200
const NO_SUCH_NAME = 3
const REFUSED = 5
const RECORD_START = [0xc0, HEADER_BYTES, 0, TYPE_A, 0, 1, 0, 0, 1, 0, 0, 4]

const MANY = Array.from({ length: 40 }, (_, index) => `198.51.100.${index + 1}`)
const SERVERS = {
  vpn: { delayMs: 300, names: { 'wiki.corp.test': ['203.0.113.1'], 'split.test': ['203.0.113.2'], 'many.test': MANY } },
  router: {
    names: {
      'split.test': ['198.51.100.200'],
      'many.test': MANY,
      printer: ['192.0.2.60'],
      'nas.lan.test': ['192.0.2.61'],
      'app.any.internal': ['192.0.2.63'],
      'app.any.internal.lan.test': ['192.0.2.63'],
      'nas.internal': ['192.0.2.62'],
    },
  },
  refusing: { code: REFUSED, names: {} },
  silent: { isSilent: true, names: {} },
}

function responseTo(query, { names, code }, maxBytes) {
  const labels = []
  let end = HEADER_BYTES
  for (; query[end] !== 0; end += query[end] + 1) labels.push(query.toString('latin1', end + 1, end + 1 + query[end]))
  const known = names[labels.join('.').toLowerCase()]
  const addresses = query.readUInt16BE(end + 1) === TYPE_A ? (known ?? []) : []
  const question = query.subarray(HEADER_BYTES, end + 5)
  const records = Buffer.from(addresses.flatMap((address) => [...RECORD_START, ...address.split('.').map(Number)]))
  const fits = HEADER_BYTES + question.length + records.length <= maxBytes
  const header = Buffer.alloc(HEADER_BYTES)
  query.copy(header, 0, 0, 2)
  header.writeUInt16BE(RESPONSE | (fits ? 0 : TRUNCATED) | (code ?? (known ? 0 : NO_SUCH_NAME)), 2)
  header.writeUInt16BE(1, 4)
  header.writeUInt16BE(fits ? addresses.length : 0, 6)
  return Buffer.concat(fits ? [header, question, records] : [header, question])
}

const addresses = JSON.parse(process.argv[2])
for (const [name, server] of Object.entries(SERVERS)) {
  const later = (send) => server.isSilent || setTimeout(send, server.delayMs ?? 0)
  const udp = createSocket('udp4', (query, client) =>
    later(() => udp.send(responseTo(query, server, MAX_UDP_BYTES), client.port, client.address)),
  )
  const tcp = createServer((client) => {
    let pending = Buffer.alloc(0)
    client.on('error', () => {})
    client.on('data', (chunk) => {
      pending = Buffer.concat([pending, chunk])
      while (pending.length > 2 && pending.length >= 2 + pending.readUInt16BE()) {
        const response = responseTo(pending.subarray(2), server, 0xffff)
        pending = pending.subarray(2 + pending.readUInt16BE())
        later(() => client.write(Buffer.from([response.length >> 8, response.length & 0xff, ...response])))
      }
    })
  })
  await Promise.all([
    once(udp.bind(53, addresses[name]), 'listening'),
    once(tcp.listen(53, addresses[name]), 'listening'),
  ])
}
console.log('listening')
