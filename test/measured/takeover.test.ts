// What pods notice when the daemon of their node is replaced: by takeovers under load, and by restarts. For upgrade and roll
// back, the last release is used, or the dist directory in OLDER_BUILD. docs/benchmarks.md has the figures.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, type TestContext, test } from 'vitest'
import { mainProgram } from '../../src/base/own-program.ts'
import { programOf, requireRelease } from '../support/compat/releases.ts'
import { untilAnswered } from '../support/lab/answered.ts'
import { daemonArguments, type Host, RunningDaemon, readyDaemon, twoHosts } from '../support/lab/daemon-under-test.ts'
import { FULL_RATE, SteadyPing } from '../support/lab/steady-ping.ts'
import { pingedNode, replace } from '../support/scenarios/takeover.ts'

const TAKEOVERS = 20
const RESTARTS = 5
const STREAM = fileURLToPath(new URL('../support/lab/steady-stream.mjs', import.meta.url))

/** Starts a TCP stream; the returned function ends it. */
async function startStream(from: Host, to: Host, address: string) {
  const run = ({ namespace }: Host, verb: string) => {
    const child = spawn('ip', ['netns', 'exec', namespace, process.execPath, STREAM, verb, '5201', address])
    onTestFinished(() => void child.kill('SIGKILL'))
    return child
  }
  const receiver = run(to, 'receive')
  await once(receiver.stdout, 'data')
  const result = text(receiver.stdout)
  const sender = run(from, 'send')
  return async () => {
    sender.stdin.end()
    return JSON.parse(await result) as { readonly bytes: number; readonly stallMs: number }
  }
}

test(`${TAKEOVERS} takeovers under load lose at most 1 ping in 1000, and a TCP stream survives them`, async () => {
  const { host, peer, first, ping, successor } = await pingedNode()
  const endStream = await startStream(peer, host, first.overlayAddress)
  const startMs = performance.now()
  let running = first
  for (let round = 0; round < TAKEOVERS; round++) running = await replace(running, successor())
  const tookMs = performance.now() - startMs
  const { bytes, stallMs } = await endStream()
  const { sent, lost } = await ping.end()
  const { slowestMs } = ping.delays
  const tcp = `TCP at ${((8 * bytes) / tookMs / 1000).toFixed(0)} Mbit/s, longest stall ${stallMs.toFixed(0)} ms`
  const pings = `${lost.length} of ${sent} pings lost, slowest ${slowestMs} ms`
  console.log(`${TAKEOVERS} takeovers in ${(tookMs / 1000).toFixed(0)} s: ${pings}; ${tcp}`)
  expect(lost.length).toBeLessThanOrEqual(sent / 1000)
  expect(bytes).toBeGreaterThan(0)
})

/** Returns the program of this build, or of the older one. */
function programFor(build: 'this' | 'older', context: TestContext): string {
  if (build === 'this') return mainProgram()
  const dist = process.env.OLDER_BUILD
  return dist === undefined ? programOf(requireRelease(context)) : `${dist}/src/main.js`
}

test.for([
  ['restart', 'userspace', 'this', 'this'],
  ['restart', 'kernel', 'this', 'this'],
  ['upgrade', 'userspace', 'older', 'this'],
  ['roll back', 'userspace', 'this', 'older'],
] as const)('%s with the %s dataplane keeps the node', async ([what, dataplane, from, to], context) => {
  const [before, after] = [programFor(from, context), programFor(to, context)]
  const [host, peer] = twoHosts()
  await readyDaemon(peer, 0)
  const run = async (program: string) => {
    const daemon = new RunningDaemon(host, daemonArguments(host, ['--dataplane', dataplane]).with(1, program))
    await daemon.ready(1)
    return daemon
  }
  const losses: number[] = []
  const gapsMs: number[] = []
  for (let round = 0; round < RESTARTS; round++) {
    const running = await run(before)
    const { overlayAddress, mac } = running.status!.node!
    await untilAnswered(peer.namespace, overlayAddress, 10_000)
    const ping = new SteadyPing(peer.namespace, overlayAddress, 56, FULL_RATE)
    await ping.nextAnswer()
    await running.end('SIGTERM')
    const next = await run(after)
    await ping.nextAnswer()
    losses.push((await ping.end()).lost.length)
    gapsMs.push(Math.round(ping.delays.longestGapMs))
    expect(next.status?.node).toMatchObject({ overlayAddress, mac })
    await next.end('SIGTERM')
  }
  console.log(`${what}, ${dataplane}: pings lost ${losses.join(' ')}; longest gap ${gapsMs.join(' ')} ms`)
})
