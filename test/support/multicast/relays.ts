// Relays, listeners and senders in network namespaces. Each ends with the test that has started it.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished } from 'vitest'
import { inNamespace, run } from '../../../src/host/command.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import type { RelayReport } from '../../../src/multicast/relay-report.ts'
import { flannelette } from '../lab/daemon-under-test.ts'
import { until } from '../until.ts'

const MEMBER = fileURLToPath(new URL('./group-member.mjs', import.meta.url))
export const WAIT = { interval: 100 }

/** `text` collects both outputs. */
export function startProgram(namespace: string | undefined, argv: readonly string[]) {
  const [program, ...args] = inNamespace(namespace, argv)
  const child = spawn(program!, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  const ended = once(child, 'close').then(([exitCode]) => exitCode as number | null)
  const running = {
    text: '',
    pid: child.pid!,
    ended,
    stop(signal: NodeJS.Signals = 'SIGTERM') {
      child.kill(signal)
      return ended
    },
  }
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (running.text += text))
  onTestFinished(async () => void (await running.stop('SIGKILL')))
  return running
}

/** `program` is the command that starts a build. */
export async function startRelay(lab: Lab, host: string, program = flannelette()) {
  const relay = startProgram(lab.namespace(host), [...program, 'multicast'])
  await expect.poll(() => relay.text, WAIT).toContain('relaying for the pods on')
  return relay
}

export function startRelays(lab: Lab, hosts = lab.hosts.map(({ name }) => name)) {
  return Promise.all(hosts.map((host) => startRelay(lab, host)))
}

export async function reportOf(lab: Lab, host: string): Promise<RelayReport> {
  return JSON.parse(await run(flannelette('multicast', 'list', '--json'), { namespace: lab.namespace(host) }))
}

/** Waits until the relay of the host sends the group to exactly these subnets. */
export async function expectReceivers(lab: Lab, host: string, group: string, subnets: readonly string[]) {
  const agrees = async () => {
    const { groups } = await reportOf(lab, host)
    expect(groups.find((entry) => entry.group === group)?.peers ?? []).toEqual(subnets)
    return true
  }
  await until(agrees, { intervalMs: 300 })
}

/** `heard` has a line `SOURCE BYTES TEXT` for each datagram. With `source` it joins for that source only. */
export async function listen(namespace: string, group: string, source?: string) {
  const listener = startProgram(namespace, [process.execPath, MEMBER, 'listen', group, ...(source ? [source] : [])])
  await expect.poll(() => listener.text, WAIT).toContain('listening')
  return { stop: listener.stop, heard: () => listener.text.split('\n').slice(1, -1) }
}

interface Datagram {
  readonly text: string
  readonly ttl?: number
  readonly bytes?: number
}

export async function send(namespace: string, group: string, ...datagrams: readonly Datagram[]) {
  const words = datagrams.flatMap(({ text, ttl = 1, bytes = 100 }) => [String(ttl), String(bytes), text])
  await run([process.execPath, MEMBER, 'send', group, ...words], { namespace })
}
