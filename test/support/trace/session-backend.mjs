// A web application on ports 8080 (HTTP) and 8443 (HTTPS), and a DNS server. The path or the name selects the behaviour.
// Further ports have a sink for logs, servers that speak first, and one that sends pings.
// The argument is a directory with key.pem and cert.pem.
import { createSocket } from 'node:dgram'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import net from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'

const BODY = Buffer.alloc(50_000)
const withLength = (response) => response.writeHead(200, { 'content-length': BODY.length })
const PATHS = {
  '/small': (response) => response.end('hello\n'),
  '/large': (response) => response.end(BODY),
  '/late': (response) => setTimeout(() => response.end('hello\n'), 2500),
  '/hang': () => {},
  '/upload': (response) => response.req.resume().on('end', () => response.end()),
  '/events': async (response) => {
    for (let n = 0; n < 4; n++) {
      response.write(`data: ${n}\n\n`)
      await pause(1200)
    }
    response.end()
  },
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

const listen = (port, serve) => net.createServer((socket) => serve(socket.on('error', () => {}).resume())).listen(port)
const greet = (socket) => socket.on('data', () => socket.write('250 ok\n')).write('220 ready\n')
listen(514, () => {})
listen(25, greet)
listen(26, (socket) => setTimeout(greet, 2500, socket))
listen(27, () => {})
listen(28, (socket) => {
  const timer = setInterval(() => socket.write('ping\n'), 1300)
  socket.on('close', () => clearInterval(timer))
})

const [key, cert] = ['key', 'cert'].map((name) => readFileSync(`${process.argv[2]}/${name}.pem`))
http.createServer(serve).listen(8080)
https.createServer({ key, cert }, serve).listen(8443, () => console.log('ready'))
