// Runs `bench` between two machines as the manual says, and reads what a run must leave unchanged.

import { Ajv2020 } from 'ajv/dist/2020.js'
import { expect, onTestFinished } from 'vitest'
import { MEASURES } from '../../../src/bench/measures.ts'
import type { BenchResult } from '../../../src/bench/result.ts'
import { SHORT_MEASURES } from '../../../src/bench/schedule.ts'
import { callsOf } from '../commands/printed-command.ts'
import { commandsOfSteps, printedSteps, runSteps } from '../commands/remedy-steps.ts'
import { mustRunIn, type Place, type RunningProgram, startInNamespace } from '../guests/place.ts'
import { execIn, ip, ownNamespace } from '../host/own-namespace.ts'
import { textOf } from '../rules/source-tree.ts'
import { flannelette } from './daemon-under-test.ts'

const validate = new Ajv2020().compile(JSON.parse(textOf('docs/bench.schema.json')))
const WAIT = { timeout: 200_000 }

/** Without counters, and without what the kernel adds some time after a link came up: its carrier and link-local addresses. */
const STATE_SCRIPT = `
  ip -oneline link | cut -d ' ' -f 1,2,4-7; ip -oneline link show up | cut -d ' ' -f 2
  ip -oneline address | grep -v fe80: | cut -d / -f 1
  ip route show table all | grep -v -e fe80: -e ff00: | sed 's/ linkdown//'; ip rule
  nft --stateless list ruleset
  sysctl net | grep -v -e nf_conntrack_count -e tcp_fastopen_key
  ss --no-header --listening --numeric --tcp --udp 'sport >= :5299 and sport <= :5364'
  ls /run /run/netns | grep "bench.$(stat -L -c %i /proc/self/ns/net)"
  true`

export interface BenchProcess extends RunningProgram {
  printed(pattern: RegExp): Promise<void>
  /** SIGINT goes to the whole process group, as from a terminal. */
  signal(name: 'INT' | 'KILL'): Promise<unknown>
}

/** Programs share the mounts of the test, so the namespaces that they make outlive them, as on a machine. */
export function machineIn(namespace: string): Place {
  return { start: (argv) => startInNamespace(namespace, ['nsenter', `--mount=/proc/${process.pid}/ns/mnt`, ...argv]) }
}

export function networkStates(...machines: Place[]): Promise<string[]> {
  return Promise.all(machines.map((machine) => mustRunIn(machine, ['sh', '-c', STATE_SCRIPT])))
}

export function startBench(machine: Place, ...words: string[]): BenchProcess {
  const program = machine.start([
    'setsid',
    'sh',
    '-c',
    'echo $$ >&2; exec "$@"',
    'sh',
    ...flannelette('bench', ...words),
  ])
  const { output } = program
  const signal = (name: string) => {
    const pid = /^\d+/.exec(output.stderr)![0]
    return mustRunIn(machine, ['kill', `-${name}`, '--', name === 'INT' ? `-${pid}` : pid])
  }
  onTestFinished(async () => {
    if (output.exitCode === null) await signal('INT')
    await program.ended
  })
  const printed = async (pattern: RegExp) => {
    await expect.poll(() => output.exitCode !== null || pattern.test(output.stdout + output.stderr), WAIT).toBe(true)
    expect(output.stdout + output.stderr).toMatch(pattern)
  }
  return { ...program, signal, printed }
}

/** Resolves with the server, and the flags of the first line that it prints for the client. */
export async function startBenchServer(machine: Place, ...words: string[]) {
  const server = startBench(machine, 'serve', ...words)
  await server.printed(/Waiting for clients/)
  const [line] = commandsOfSteps(printedSteps(server.output.stdout))
  return { ...server, flags: callsOf(line!)[0]!.slice(2) }
}

export async function savedResult(machine: Place, path: string): Promise<BenchResult> {
  const result = JSON.parse(await mustRunIn(machine, ['cat', `${path}.json`]))
  expect(validate(result), JSON.stringify(validate.errors)).toBe(true)
  return result
}

export function expectShortSet({ entries }: BenchResult, contestants: readonly string[]): void {
  expect(entries.map(({ contestant }) => contestant)).toEqual(contestants)
  for (const { contestant, measures } of entries) {
    for (const name of SHORT_MEASURES) {
      expect(measures[name]?.[MEASURES[name].figure]?.median, `${name} of ${contestant}`).toBeGreaterThan(0)
    }
  }
}

/** Two new machines with `eth0`, on the ports `port1` and `port2` of the bridge `switch`, which forwards 100 Mbit/s. */
export async function linkedMachines(addresses = ['192.0.2.1/24', '192.0.2.2/24']) {
  const cable = ownNamespace()
  ip('-n', cable, ...'link add switch up type bridge'.split(' '))
  const [first, second] = addresses.map((address, index) => {
    const namespace = ownNamespace()
    const port = `port${index + 1}`
    ip('-n', cable, ...`link add ${port} up master switch type veth peer eth0 netns ${namespace}`.split(' '))
    execIn(cable, ...`tc qdisc add dev ${port} root tbf rate 100mbit burst 32k limit 150k`.split(' '))
    execIn(namespace, ...'ethtool -K eth0 tx off'.split(' '))
    ip('-n', namespace, 'address', 'add', address, 'dev', 'eth0', ...(address.includes(':') ? ['nodad'] : []))
    ip('-n', namespace, 'link', 'set', 'eth0', 'up')
    return machineIn(namespace)
  })
  // The kernel reports a carrier up to a second late.
  for (const machine of [first!, second!]) {
    await expect.poll(() => mustRunIn(machine, ['ip', 'link', 'show', 'eth0']), WAIT).toContain('state UP')
  }
  return { first: first!, second: second!, cable: machineIn(cable) }
}

/** As `linkedMachines`, but the first is 10.0.0.2 and the second 192.0.2.2, and a router forwards packets up to this size. */
export async function routedMachines(pathMtuBytes: number) {
  const { first, second, cable: router } = await linkedMachines(['10.0.0.2/24', '192.0.2.2/24'])
  for (const [machine, port, network] of [
    [first, 'port1', '10.0.0'],
    [second, 'port2', '192.0.2'],
  ] as const) {
    const script = `ip link set ${port} nomaster; ip address add ${network}.1/24 dev ${port}
      ip route add ${network}.2 dev ${port} mtu lock ${pathMtuBytes}; sysctl net.ipv4.ip_forward=1`
    await mustRunIn(router, ['sh', '-ec', script])
    await mustRunIn(machine, ['ip', 'route', 'add', 'default', 'via', `${network}.1`])
  }
  return { first, second, router }
}

/** Runs the printed steps that open ports. A server also prints the command for its client. */
export async function typePrintedRules(machine: Place, output: string): Promise<void> {
  await runSteps(printedSteps(output), (line) => mustRunIn(machine, ['sh', '-ec', line]), {
    only: ({ command }) => !command!.startsWith('flannelette '),
  })
}
