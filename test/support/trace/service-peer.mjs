// The programs at both ends of a Service.
//   serve                     echoes TCP on port 8080, and responds to DNS
//   tcp ADDRESS PORT          prints `ok` or `failed` for each line of its input, which it sends over one connection
//   dns ADDRESS [LOCAL_PORT]  does so with a DNS request for each line, from one socket
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import net from 'node:net'
import { createInterface } from 'node:readline'

const TIMEOUT_MS = Number(process.env.TIMEOUT_MS)
const QUERY = Buffer.from('00000100000100000000000004746573740000010001', 'hex')
const RECORD = Buffer.from('c00c00010001000000000004c0000207', 'hex')
const [role, address, port] = process.argv.slice(2)

function serve() {
  const dns = createSocket('udp6').bind(53)
  dns.on('message', (query, sender) => {
    query[2] |= 0x80
    query.writeUInt16BE(1, 6)
    dns.send([query, RECORD], sender.port, sender.address)
  })
  net.createServer((socket) => socket.on('error', () => {}).pipe(socket)).listen(8080, () => console.log('ready'))
}

async function ask(socket, event, send) {
  socket.on('error', () => {})
  for await (const _ of createInterface({ input: process.stdin })) {
    const response = once(socket, event, { signal: AbortSignal.timeout(TIMEOUT_MS) })
    send()
    console.log(await response.then(() => 'ok').catch(() => 'failed'))
  }
  process.exit()
}

if (role === 'serve') serve()
else if (role === 'tcp') {
  const socket = net.connect(Number(port), address)
  await ask(socket, 'data', () => socket.write('hello'))
} else {
  const socket = createSocket(net.isIPv6(address) ? 'udp6' : 'udp4').bind(Number(port ?? 0))
  await new Promise((resolve) => socket.connect(53, address, resolve))
  await ask(socket, 'message', () => {
    QUERY.writeUInt16BE(Math.floor(Math.random() * 65_536))
    socket.send(Buffer.from(QUERY))
  })
}
