// Runs the loads of `blast` and `requests` one after the other in one process. A board needs as long to start Node as a round
// of `bench` lasts.
//
// Each line of its input is a job as JSON: the path of a network namespace, the program, and its arguments. It prints `ready` at
// its start and when a server listens, and one line at the end of each job. An empty line ends a server. A failure ends the process.
import { readSync, writeSync } from 'node:fs'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { withinNamespace } from '../../host/network-namespace.native.ts'
import { runBlast } from './blast.native.ts'
import { runRequests } from './requests.native.ts'

const STDIN = 0
const STDOUT = 1

/** Reads no byte beyond the line, because a server waits for the next one. Returns `null` at the end of the input. */
function readLine(): string | null {
  const byte = Buffer.alloc(1)
  let line = ''
  while (readSync(STDIN, byte) === 1) {
    if (byte.toString() === '\n') return line
    line += byte.toString()
  }
  return null
}

function runJob([namespace = '', program, ...words]: readonly string[]): unknown {
  const onReady = () => void writeSync(STDOUT, 'ready\n')
  return withinNamespace(namespace, () =>
    program === 'blast' ? runBlast(words, onReady) : runRequests(words, onReady, true),
  )
}

export async function runResident(): Promise<void> {
  writeSync(STDOUT, 'ready\n')
  for (let line = readLine(); line !== null; line = readLine()) {
    if (line !== '') writeSync(STDOUT, `${JSON.stringify(runJob(JSON.parse(line)))}\n`)
    // Lets Node free the memory of the job.
    await nextTurn()
  }
}
