// A program in a pod. `listen GROUP [SOURCE]` prints a line for each datagram;
// `send GROUP TTL BYTES TEXT…` sends one for each triple.
import { createSocket } from 'node:dgram'
import { once } from 'node:events'

const PORT = 7400
const [mode, group, ...rest] = process.argv.slice(2)
const socket = createSocket({ type: 'udp4', reuseAddr: true })
socket.bind(mode === 'listen' ? PORT : 0)
await once(socket, 'listening')

if (mode === 'listen') {
  const [source] = rest
  if (source !== undefined) socket.addSourceSpecificMembership(source, group)
  else if (group !== '224.0.0.1') socket.addMembership(group)
  socket.on('message', (data, { address }) => console.log(`${address} ${data.length} ${data.toString().trim()}`))
  console.log('listening')
} else {
  for (let index = 0; index < rest.length; index += 3) {
    const [ttl, bytes, text] = rest.slice(index)
    socket.setMulticastTTL(Number(ttl))
    const error = await new Promise((resolve) => socket.send(text.padEnd(Number(bytes)), PORT, group, resolve))
    if (error) throw error
  }
  socket.close()
}
