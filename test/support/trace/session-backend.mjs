// A web application on ports 8080 (HTTP) and 8443 (HTTPS), and a DNS server. The path or the name selects the behaviour.
// The argument is a directory with key.pem and cert.pem.
import { createSocket } from 'node:dgram'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'

const BODY = Buffer.alloc(50_000)
const withLength = (response) => response.writeHead(200, { 'content-length': BODY.length })
const PATHS = {
  '/small': (response) => response.end('hello\n'),
  '/large': (response) => response.end(BODY),
  '/late': (response) => setTimeout(() => response.end('hello\n'), 2500),
  '/hang': () => {},
  '/half': (response) => withLength(response).write(BODY.subarray(BODY.length / 2)),
  '/header-first': (response) => {
    withLength(response).flushHeaders()
    setTimeout(() => response.end(BODY), 100)
  },
}
const serve = (request, response) => PATHS[request.url](response)

const TYPE_A = 1
const RESPONSE_FLAGS = 0x8180
const SERVFAIL = 2
/** The name of the question has the address 192.0.2.1 (RFC 1035 §4.1.3). */
const RECORD = Buffer.from('c00c000100010000003c0004c0000201', 'hex')

function dnsResponse(query) {
  const fails = query.includes('servfail')
  const records = !fails && query.readUInt16BE(query.length - 4) === TYPE_A ? [RECORD] : []
  const response = Buffer.concat([query, ...records])
  response.writeUInt16BE(RESPONSE_FLAGS | (fails ? SERVFAIL : 0), 2)
  response.writeUInt16BE(records.length, 6)
  return response
}

const dns = createSocket('udp6').bind(53)
dns.on('message', (query, { port, address }) => {
  if (!query.includes('hang')) dns.send(dnsResponse(query), port, address)
})
const [key, cert] = ['key', 'cert'].map((name) => readFileSync(`${process.argv[2]}/${name}.pem`))
http.createServer(serve).listen(8080)
https.createServer({ key, cert }, serve).listen(8443, () => console.log('ready'))
