// The table of measures, and one round of each: it generates load, and returns what arrived and its cost.
import { setTimeout as pause } from 'node:timers/promises'
import { FlanneletteError } from '../base/errors.ts'
import { flowPorts, LOAD_PORTS, loadProgram } from '../learn/lab/responders.ts'
import {
  APPLICATION_MEASURES,
  CLIENT_MEASURES,
  REQUESTS_ON_SLOW_CARD,
  SLOW_LINK_MEASURES,
} from './applications/loads.ts'
import { onLimitedLink } from './lab-path.ts'
import type { BlastResult } from './load/blast.native.ts'
import type { RequestsResult } from './load/requests.native.ts'
import { watchCpu } from './machine.ts'
import { quantile, type RoundFigures } from './result.ts'
import {
  besideBusyProcesses,
  type Measure,
  responding,
  runClient,
  runOwnClient,
  type TestPath,
  withCost,
} from './round.ts'
import { besideStream, type Clients, duringBulk, streams } from './streams.ts'

/** Milliseconds for the last datagrams to arrive. */
const IN_FLIGHT_MS = 100
/** Steps of the search for the highest rate without loss; the result is within 1/16 of the peak. */
const SEARCH_STEPS = 5
/** An idle round is this much longer than others, to include the daemon's periodic checks. */
const IDLE_LENGTH = 5
const PING_INTERVAL_SECONDS = 0.02

/** iperf3 before 3.16 has one thread, which would limit the kernel's VXLAN to one core. */
const MANY_STREAMS: Clients = Array(4).fill(['--parallel=16'])

const besideBulk = (title: string, clients: Clients): Measure => ({
  title,
  figure: 'p50',
  length: 1.5,
  round: (path, seconds) =>
    responding(path, ['requests'], () => duringBulk(path, seconds, clients, () => requests(path, 'ask', seconds))),
})

const tcp = (title: string, clients: Clients): Measure => ({
  title,
  figure: 'gbitPerSecond',
  round: (path, seconds) => streams(path, seconds, clients),
})

const tcpOnLink = (title: string, link: 'gigabit' | '100mbit'): Measure => ({
  title,
  figure: 'cpuPerGbit',
  needsLab: true,
  round: (path, seconds) => onLimitedLink(path.lab!, link, () => streams(path, seconds, [[]])),
})

const udp = (lengthBytes: number, flows: 1 | 64 = 1): Measure => ({
  title: `${lengthBytes}-byte UDP, ${flows === 1 ? '1 flow' : '64 flows'}`,
  figure: 'kiloPacketsPerSecond',
  round: (path, seconds) => sendDatagrams(path, { lengthBytes, flows, seconds }),
})

const TABLE = {
  tcp: tcp('TCP, 1 stream', [[]]),
  'tcp-back': tcp('TCP, 1 stream back', [['--reverse']]),
  'tcp-64': tcp('TCP, 64 streams', MANY_STREAMS),
  'tcp-both': tcp('TCP, both directions', [[], ['--reverse']]),
  'tcp-busy': { title: 'TCP beside busy processes', figure: 'gbitPerSecond', length: 1.2, round: streamOnBusyHost },
  'udp-64': udp(64),
  'udp-512': udp(512),
  'udp-1400': udp(1400),
  'udp-flows': udp(64, 64),
  'udp-loss': { title: '64-byte UDP at 80 % of the peak', figure: 'lossPercent', length: 1.5, round: belowPeak },
  'udp-lossless': { title: '64-byte UDP without loss', figure: 'kiloPacketsPerSecond', length: 3, round: lossless },
  rtt: { title: 'round trip', figure: 'p50', round: roundTrips },
  'rtt-load': { title: 'round trip under load', figure: 'p50', length: 1.2, round: roundTripsBesideStream },
  'rtt-bulk': besideBulk('round trip under bulk', [[]]),
  'rtt-cubic': besideBulk('round trip under bulk with CUBIC', [['--congestion=cubic']]),
  'rtt-64': besideBulk('round trip under 64 streams', MANY_STREAMS),
  sockperf: { title: 'round trip by sockperf', figure: 'p50', length: 2, round: sockperf },
  connections: { title: 'TCP connections', figure: 'connectionsPerSecond', round: connections },
  ...APPLICATION_MEASURES,
  'tcp-ping': {
    title: 'TCP, 1 stream beside a ping',
    figure: 'gbitPerSecond',
    length: 1.5,
    programs: ['ping'],
    round: streamBesidePing,
  },
  ...CLIENT_MEASURES,
  'tcp-gigabit': tcpOnLink('TCP, 1 stream on 1 Gbit/s', 'gigabit'),
  'tcp-100mbit': tcpOnLink('TCP, 1 stream on 100 Mbit/s', '100mbit'),
  ...SLOW_LINK_MEASURES,
  'beside-100mbit': REQUESTS_ON_SLOW_CARD,
  idle: { title: 'idle daemon', figure: 'daemonCpuPercent', length: IDLE_LENGTH, round: idle },
} satisfies Record<string, Measure>

export type MeasureName = keyof typeof TABLE
export const MEASURES: Readonly<Record<MeasureName, Measure>> = TABLE
export const MEASURE_NAMES = Object.keys(TABLE) as readonly MeasureName[]
export const APPLICATION_LOADS = [...Object.keys(APPLICATION_MEASURES), 'tcp-ping'] as readonly MeasureName[]
export const CLIENT_LOADS = Object.keys(CLIENT_MEASURES) as readonly MeasureName[]

/** The machine's CPU time says nothing here: all cores are busy. */
async function streamOnBusyHost(path: TestPath, seconds: number): Promise<RoundFigures> {
  const load = () => streams(path, seconds, [[]])
  const { gbitPerSecond, daemonCpuPerGbit } = await besideBusyProcesses({ seconds, ownSessions: false }, load)
  return { gbitPerSecond, daemonCpuPerGbit }
}

interface DatagramLoad {
  readonly seconds: number
  /** UDP payload, up to 2048; default 64. */
  readonly lengthBytes?: number
  readonly flows?: 1 | 64
  /** Packets per second; default: as many as possible. */
  readonly rate?: number
  readonly inFlightMs?: number
}

/** Sends datagrams, and returns rate and loss as the receiver counts them. @throws FlanneletteError `host-command` */
export function sendDatagrams(path: TestPath, load: DatagramLoad) {
  const { seconds, lengthBytes = 64, flows = 1, rate, inFlightMs = IN_FLIGHT_MS } = load
  const argv = [process.execPath, ...loadProgram('blast'), 'send', path.address, flowPorts(flows), lengthBytes, seconds]
  return responding(path, [`flows-${flows}`], async ([end]) => {
    const cost = await withCost(path, () => runOwnClient(path, seconds, rate === undefined ? argv : [...argv, rate]))
    await pause(inFlightMs)
    const sent = JSON.parse(cost.outcome) as BlastResult
    const received = JSON.parse(await end!()) as BlastResult
    if (received.packets === 0)
      throw new FlanneletteError(
        'host-command',
        `no datagram arrived at ${path.address}, UDP port ${LOAD_PORTS.datagrams}`,
      )
    return {
      kiloPacketsPerSecond: received.packets / Math.max(sent.seconds, received.seconds) / 1000,
      lossPercent: 100 * (1 - received.packets / sent.packets),
      cpuPerMillion: (cost.machineSeconds * 1e6) / received.packets,
      daemonCpuPerMillion: (cost.daemonSeconds * 1e6) / received.packets,
      ...cost.counts,
    }
  })
}

async function belowPeak(path: TestPath, seconds: number): Promise<RoundFigures> {
  const peak = await sendDatagrams(path, { seconds: seconds / 2 })
  return sendDatagrams(path, { seconds, rate: 0.8 * peak.kiloPacketsPerSecond * 1000 })
}

/** The binary search of RFC 2544, 26.1, with few and short steps. The first step has no limit. */
async function lossless(path: TestPath, seconds: number): Promise<RoundFigures> {
  const peak = await sendDatagrams(path, { seconds: seconds / 2 })
  let tooHigh = peak.kiloPacketsPerSecond
  let passed = peak.lossPercent === 0 ? tooHigh : 0
  for (let trial = 1; trial < SEARCH_STEPS && passed < tooHigh; trial++) {
    const offered = (passed + tooHigh) / 2
    const found = await sendDatagrams(path, { seconds: seconds / 2, rate: offered * 1000 })
    if (found.lossPercent === 0) passed = Math.max(passed, found.kiloPacketsPerSecond)
    else tooHigh = offered
  }
  return { kiloPacketsPerSecond: passed }
}

async function requests(path: TestPath, verb: 'ask' | 'connect', seconds: number): Promise<RequestsResult> {
  const argv = [process.execPath, ...loadProgram('requests'), verb, path.address, LOAD_PORTS.requests, seconds]
  return JSON.parse(await runOwnClient(path, seconds, argv))
}

function roundTrips(path: TestPath, seconds: number): Promise<RoundFigures> {
  return responding(path, ['requests'], () => requests(path, 'ask', seconds))
}

function roundTripsBesideStream(path: TestPath, seconds: number): Promise<RoundFigures> {
  return responding(path, ['requests'], () => besideStream(path, () => requests(path, 'ask', seconds)))
}

function streamBesidePing(path: TestPath, seconds: number): Promise<RoundFigures> {
  return duringBulk(path, seconds, [[]], async () => {
    const argv = ['ping', '-n', '-i', PING_INTERVAL_SECONDS, '-w', seconds, path.address]
    const output = await runClient(path, seconds, argv)
    const microseconds = [...output.matchAll(/time=([\d.]+) ms/g)].map(([, ms]) => Number(ms) * 1000)
    return { p50: quantile(microseconds, 0.5), p99: quantile(microseconds, 0.99) }
  })
}

async function connections(path: TestPath, seconds: number): Promise<RoundFigures> {
  const { perSecond } = await responding(path, ['requests'], () => requests(path, 'connect', seconds))
  return { connectionsPerSecond: perSecond }
}

async function sockperf(path: TestPath, seconds: number): Promise<RoundFigures> {
  const argv = ['sockperf', 'ping-pong', '--tcp', '--full-rtt', '-i', path.address, '-p', LOAD_PORTS.sockperf]
  const output = await responding(path, ['sockperf'], () => runClient(path, seconds, [...argv, '-t', seconds]))
  const at = (percent: number) => {
    const found = new RegExp(`percentile ${percent.toFixed(3)} = *([\\d.]+)`).exec(output)
    if (found === null) throw new FlanneletteError('host-command', `sockperf got too few answers from ${path.address}`)
    return Number(found[1])
  }
  return { p50: at(50), p99: at(99), p999: at(99.9) }
}

/** Returns the mean of the hosts; wake-ups are those of all threads. */
async function idle({ pids, stateDirectories, signal }: TestPath, length: number): Promise<RoundFigures> {
  const hosts = stateDirectories.length || pids.length
  if (hosts === 0) return {}
  const readCpu = watchCpu(pids)
  await pause(IDLE_LENGTH * length * 1000, undefined, { signal })
  const { seconds, processSeconds, wakeUps } = readCpu()
  return {
    daemonCpuPercent: (100 * processSeconds) / seconds / hosts,
    wakeUpsPerSecond: wakeUps / seconds / hosts,
  }
}
