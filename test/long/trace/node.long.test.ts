// The tracing tools on nodes outside a lab: sampling, pipes and extcap.
import { readFile } from 'node:fs/promises'
import { expect, test } from 'vitest'
import { attempt, inNamespace, run } from '../../../src/host/command.ts'
import { API_SOCKET } from '../../../src/model/state/file-names.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette, RunningDaemon, runDaemons, twoHosts } from '../../support/lab/daemon-under-test.ts'
import { captureFile, readAll } from '../../support/trace/capture-tools.ts'
import { largePings, packetLines, startTrace } from '../../support/trace/running-trace.ts'

const SOON = { timeout: 60_000, interval: 200 }

async function twoNodes() {
  const hosts = twoHosts()
  const [host] = hosts
  const daemons = await runDaemons(hosts, ['--driver', 'plain'])
  const shell = (script: string) => attempt(inNamespace(host.namespace, ['bash', '-c', script]), { timeoutMs: 120_000 })
  return { hosts, host, shell, peer: daemons[1]!.overlayAddress }
}

async function namedPipe(): Promise<string> {
  const path = `${temporaryDirectory()}/pipe`
  await run(['mkfifo', path])
  return path
}

test('--sample keeps the same share of flows on both nodes', async () => {
  const { hosts, shell, peer } = await twoNodes()
  const sockets = hosts.map(({ stateDirectory }) => `--api-socket ${stateDirectory}/${API_SOCKET}`)
  const { ended } = await startTrace(`${sockets.join(' ')} --max-delay 30s --sample 4 -c 20 -o json udp`)
  await shell(`for port in {1..300}; do echo >/dev/udp/${peer}/$port; sleep 0.005; done`)
  const packets = packetLines(await ended)
  expect(packets.map(({ traces }) => traces.length)).toEqual(Array(20).fill(2))
  expect(Math.max(...packets.map(({ destinationPort }) => destinationPort!))).toBeGreaterThan(25)
})

test('a stalled reader of --pcapng - loses records, never packets, and gets a whole file after Ctrl-C', async () => {
  const { host, shell, peer } = await twoNodes()
  const { child, output, ended } = await startTrace(
    `--state-dir ${host.stateDirectory} --pcapng - icmp`,
    undefined,
    'latin1',
  )
  child.stdout.pause()
  const flood = async () => expect((await shell(largePings(peer))).exitCode).toBe(0)
  await flood()
  await flood()
  child.stdout.resume()
  const hasCaughtUp = async () => (await shell(`ping -c 1 -p 5a ${peer}`)) && output.stdout.includes('Z'.repeat(16))
  await expect.poll(hasCaughtUp, SOON).toBe(true)
  child.stdout.pause()
  await flood()
  child.kill('SIGINT')
  await expect.poll(() => output.stderr, SOON).toContain('a second Ctrl-C')
  child.stdout.resume()
  expect(await ended).toMatchObject({ exitCode: 0, stderr: expect.stringContaining('records not kept') })
  const written = Number(/(\d+) packets:/.exec(output.stderr)![1])
  expect((await readAll([Buffer.from(output.stdout, 'latin1')])).length).toBeGreaterThan(written)
})

test('a trace into a named pipe waits for its reader, and a signal ends the wait', async () => {
  const { host, shell } = await twoNodes()
  await shell('ping -c 1 -W 30 10.244.0.9')
  const pipe = await namedPipe()
  const argv = flannelette('trace', '--state-dir', host.stateDirectory, '--last-drops', '-w', pipe, 'icmp')
  const traces = [new RunningDaemon(host, argv), new RunningDaemon(host, argv)]
  for (const trace of traces) await expect.poll(() => trace.output, SOON).toContain('waiting for a reader')
  await traces[0]!.end('SIGTERM')
  expect((await readAll([await readFile(pipe)]))[0]!.comments[0]).toContain('reason=no-route')
})

test('extcap with --drops captures no packet that passes', async () => {
  const { host, shell, peer } = await twoNodes()
  const file = captureFile()
  const words = `extcap --capture --extcap-interface flannelette1 --extcap-capture-filter icmp --drops --fifo ${file}`
  const extcap = new RunningDaemon(host, flannelette(...words.split(' ')))
  const pingBoth = async () => (await shell(`ping -c 1 ${peer}; ping -c 1 -W 1 10.244.0.9`)) && readFile(file, 'latin1')
  await expect.poll(pingBoth, SOON).toMatch(/reason=no-route.*reason=no-route/s)
  expect((await extcap.end('SIGTERM')).exitCode).toBe(0)
  expect(await readFile(file, 'latin1')).not.toContain('verdict=sent')
})
