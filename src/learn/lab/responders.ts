// The programs at the receiving end of a measurement. Each runs for one round, in a pod or for `bench serve`.
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { mainProgram } from '../../base/own-program.ts'
import { commandFailure, endingWithParent, type InNamespace, inNamespace, isInstalled } from '../../host/command.ts'

/** Ports of the receiving end; `iperf3` and `datagrams` are the first of a range. */
export const LOAD_PORTS = { iperf3: 5301, requests: 5305, sockperf: 5306, datagrams: 5301 } as const
const START_LIMIT_MS = 20_000
/** Output beyond this is discarded: a client of `bench serve` can make iperf3 print without end. */
const KEPT_CHARACTERS = 65_536

/** Returns the arguments with which Node runs this load of src/bench/load/. */
export function loadProgram(name: 'blast' | 'requests' | 'resident'): string[] {
  return [join(mainProgram(), '../main-load.js'), name]
}

/** Returns a command that ends with this process, even after SIGKILL. A missing program keeps its usual error. */
export function asLoad([program = '', ...words]: readonly string[]): readonly string[] {
  return isInstalled(program) ? endingWithParent([program, ...words]) : [program, ...words]
}

/** Returns the UDP ports of that many flows, with commas. */
export function flowPorts(flows: number): string {
  return Array.from({ length: flows }, (_, index) => LOAD_PORTS.datagrams + index).join(',')
}

export interface ServerProgram {
  argv(address: string): readonly (string | number)[]
  /** What it prints when it listens. */
  readonly ready: string
  /** True if it prints a result when its input ends; other programs are killed. */
  readonly reports?: true
  /** Default: SIGKILL. */
  readonly endSignal?: NodeJS.Signals
  /** Words the error of a program that has printed `output` and does not listen. */
  failure?(output: string): Error
}

const iperf3 = (index: number): ServerProgram => ({
  argv: (address) => ['iperf3', '-s', '-B', address, '-p', LOAD_PORTS.iperf3 + index, '-i', 0, '--forceflush'],
  ready: 'Server listening',
})

const counter = (flows: number): ServerProgram => ({
  argv: (address) => [process.execPath, ...loadProgram('blast'), 'receive', address, flowPorts(flows)],
  ready: 'ready\n',
  reports: true,
})

export const RESPONDERS = {
  'iperf3-0': iperf3(0),
  'iperf3-1': iperf3(1),
  'iperf3-2': iperf3(2),
  'iperf3-3': iperf3(3),
  'flows-1': counter(1),
  'flows-64': counter(64),
  requests: {
    argv: (address) => [process.execPath, ...loadProgram('requests'), 'answer', address, LOAD_PORTS.requests],
    ready: 'ready\n',
  },
  sockperf: {
    argv: (address) => ['sockperf', 'server', '--tcp', '--uc-reuseaddr', '-i', address, '-p', LOAD_PORTS.sockperf],
    ready: 'to block on socket',
  },
} satisfies Record<string, ServerProgram>

export type ResponderKind = keyof typeof RESPONDERS

/** Ends a responder, and resolves with its result, if it has one. May be called again. */
export type EndResponder = () => Promise<string>

type ServerLocation = InNamespace & {
  readonly address: string
  /** Ends the program. */
  readonly signal?: AbortSignal | undefined
}

export function startResponder(kind: ResponderKind, at: ServerLocation): Promise<EndResponder> {
  return startServerProgram(RESPONDERS[kind], at)
}

export async function withServer<T>(server: ServerProgram, at: ServerLocation, use: () => Promise<T>): Promise<T> {
  const end = await startServerProgram(server, at)
  return use().finally(end)
}

/** Starts a server and waits until it listens. @throws FlanneletteError `host-command` */
export function startServerProgram(server: ServerProgram, at: ServerLocation): Promise<EndResponder> {
  const { argv, ready, reports, endSignal = 'SIGKILL' } = server
  const command = argv(at.address).map(String)
  const [program = '', ...words] = inNamespace(at.namespace, asLoad(command))
  const child = spawn(program, words, { signal: at.signal, killSignal: endSignal })
  const output = { exitCode: 1, stdout: '', stderr: '' }
  const limit = setTimeout(() => {
    output.stderr ||= 'it took too long to start'
    child.kill('SIGKILL')
  }, START_LIMIT_MS)
  const closed = new Promise((resolve) => child.on('close', resolve))
  const failure = () => {
    const stderr = output.stderr || output.stdout
    return server.failure?.(stderr) ?? commandFailure(command, { ...output, stderr }, at.namespace)
  }
  const end = async () => {
    if (reports) child.stdin.on('error', () => {}).end()
    else child.kill(endSignal)
    if ((await closed) !== 0 && reports) throw failure()
    return reports ? output.stdout.trim() : ''
  }
  child.on('error', ({ message }) => {
    output.stderr = message
  })
  return new Promise<EndResponder>((resolve, reject) => {
    void closed.then(() => reject(failure()))
    for (const stream of ['stdout', 'stderr'] as const) {
      child[stream].setEncoding('utf8').on('data', (text: string) => {
        if (output[stream].length < KEPT_CHARACTERS) output[stream] += text
        if (output[stream].includes(ready)) resolve(end)
      })
    }
  }).finally(() => clearTimeout(limit))
}
