// Runs programs in the guest for the test outside, one for each TCP connection. The first line received is the program's
// argument vector as JSON; each part of its output is sent back as a line `{"stdout":…}` or `{"stderr":…}`, and its end as
// `{"exitCode":…}`. When the connection ends, the program is killed. Plain JavaScript, because the guest runs it without a build.
//
//   guest-agent ADDRESS PORT
import { spawn } from 'node:child_process'
import { createServer } from 'node:net'
import { createInterface } from 'node:readline'

const [address, port] = process.argv.slice(2)

createServer((socket) => {
  socket.on('error', () => {})
  const send = (message) => socket.write(`${JSON.stringify(message)}\n`)
  // The reader repeats the errors of its input, such as the reset by a client that was killed.
  const reader = createInterface({ input: socket }).on('error', () => {})
  reader.once('line', (line) => {
    const [program, ...args] = JSON.parse(line)
    const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
    socket.on('close', () => child.kill('SIGKILL'))
    for (const name of ['stdout', 'stderr']) {
      child[name].setEncoding('utf8').on('data', (text) => send({ [name]: text }))
    }
    child.on('error', (error) => socket.end(`${JSON.stringify({ stderr: error.message, exitCode: 127 })}\n`))
    child.on('close', (code) => socket.end(`${JSON.stringify({ exitCode: code ?? 128 })}\n`))
  })
}).listen(Number(port), address, () => console.log('the agent is listening'))
