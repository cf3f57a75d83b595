// Delay, jitter, reordering and rate of the frames that each host receives: by netem at the far end of its link, else by
// a delay line there. The daemons take no part (docs/design/tracing-and-lab.md).
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { FlanneletteError } from '../../../base/errors.ts'
import { withOwnProgram } from '../../../base/own-program.ts'
import { attempt, run } from '../../../host/command.ts'
import { batch, batchEach } from '../../../host/ip.ts'
import { endProcesses } from '../../../host/process.ts'
import { lastLine, startInNamespace } from '../daemon-process.ts'
import { labFiles } from '../lab-state.ts'
import { pollUntil } from '../polling.ts'
import type { DelayLineOptions, Shape } from './delay-line.ts'
import type { FaultTarget } from './fault.ts'
import {
  type FaultChain,
  type FaultCount,
  loadChains,
  MARKS,
  type Port,
  portChain,
  portOf,
  removeChains,
} from './rules.ts'

/** The delay that a reordered frame skips, if no fault sets one. */
const REORDER_DELAY_MS = 10
/** The rate without a limit: netem keeps the order under jitter only if it has a rate. */
const UNLIMITED_BITS_PER_SECOND = 1e11
/** A queue holds the full-sized frames of its delay and of this time, within the bounds below. */
const BUFFER_MS = 100
const LEAST_FRAMES = 32
const MAX_FRAMES = 10_000
const FRAME_BITS = 1514 * 8
const START_LIMIT_MS = 60_000
const STOP_LIMIT_MS = 1000
const REDIRECTING_TABLE = 'fault-delay-line'

/** The ports in one namespace, and the files of their delay line. */
interface PortGroup {
  readonly namespace: string
  readonly ports: readonly (Port & { readonly host: string; readonly tap: string })[]
  /** Holds the identity of the process; absent with netem. */
  readonly processFile: string
  readonly dropsFile: string
  readonly log: string
}

export function shapeOf(parts: readonly Partial<Shape>[]): Shape {
  const given: Partial<Shape> = Object.assign({}, ...parts)
  const { jitterMs = 0, reorderPercent = 0, bitsPerSecond = UNLIMITED_BITS_PER_SECOND } = given
  const delayMs = given.delayMs ?? (reorderPercent > 0 ? REORDER_DELAY_MS : 0)
  const frames = Math.ceil((bitsPerSecond * (delayMs + jitterMs + BUFFER_MS)) / 1000 / FRAME_BITS)
  const limitFrames = Math.min(Math.max(frames, LEAST_FRAMES), MAX_FRAMES)
  return { delayMs, jitterMs, reorderPercent, bitsPerSecond, limitFrames }
}

/**
 * Gives all links the shape of these parts, or none. Frames that wait in a queue are lost.
 * @throws FlanneletteError `host-command`, `lab-state`
 */
export async function shapeLinks(lab: FaultTarget, parts: readonly Partial<Shape>[]): Promise<void> {
  for (const group of portGroups(lab)) {
    if (existsSync(group.processFile)) await stopDelayLine(group)
    else await setQdiscs(group, 'delete')
    if (parts.length === 0) continue
    const shape = shapeOf(parts)
    if (!(await setQdiscs(group, 'replace', netemArguments(shape)))) await startDelayLine(group, shape)
  }
}

/** Frames that the queue of each link has dropped since the shape was last changed. */
export async function countQueueDrops(lab: FaultTarget): Promise<FaultCount[]> {
  const groups = portGroups(lab).map(async (group) => {
    const drops = await (existsSync(group.dropsFile) ? delayLineDrops(group) : netemDrops(group))
    return group.ports.map(({ host }, index): FaultCount => {
      return { where: `link to ${host}`, effect: 'lost', packets: drops[index] ?? 0 }
    })
  })
  return (await Promise.all(groups)).flat()
}

function portGroups(lab: FaultTarget): PortGroup[] {
  const all = lab.hosts.map((host) => ({ ...portOf(lab, host), host: host.name, tap: `delay-${host.name}` }))
  return [...new Set(all.map(({ namespace }) => namespace))].map((namespace, index) => {
    const stem = `${labFiles(lab.name).directory}/delay-line${index}`
    const ports = all.filter((port) => port.namespace === namespace)
    return { namespace, ports, processFile: `${stem}.pid`, dropsFile: `${stem}.drops`, log: `${stem}.log` }
  })
}

/** netem's jitter lies on both sides of its delay. */
function netemArguments({ delayMs, jitterMs, reorderPercent, bitsPerSecond, limitFrames }: Shape): string {
  const delay = `delay ${delayMs + jitterMs / 2}ms ${jitterMs / 2}ms`
  return `netem limit ${limitFrames} ${delay} reorder ${reorderPercent}% rate ${bitsPerSecond}bit`
}

async function setQdiscs({ namespace, ports }: PortGroup, verb: 'replace' | 'delete', qdisc = ''): Promise<boolean> {
  const input = ports.map(({ device }) => `qdisc ${verb} dev ${device} root ${qdisc}\n`).join('')
  return (await attempt(['tc', '-force', '-batch', '-'], { namespace, input })).exitCode === 0
}

async function netemDrops({ namespace, ports }: PortGroup): Promise<number[]> {
  const listing = await run(['tc', '-json', '-statistics', 'qdisc', 'show'], { namespace })
  const qdiscs = JSON.parse(listing) as { readonly dev: string; readonly drops: number }[]
  return ports.map(({ device }) => qdiscs.find(({ dev }) => dev === device)?.drops ?? 0)
}

/** Includes the frames that overflowed a TAP before the process read them. */
async function delayLineDrops({ namespace, ports, dropsFile }: PortGroup): Promise<number[]> {
  const listing = await run(['ip', '-json', '-statistics', 'link', 'show'], { namespace })
  const links = JSON.parse(listing) as { readonly ifname: string; readonly stats64: { tx: { dropped: number } } }[]
  const drops = JSON.parse(readFileSync(dropsFile, 'utf8')) as number[]
  return ports.map(
    ({ tap }, index) => drops[index]! + (links.find(({ ifname }) => ifname === tap)?.stats64.tx.dropped ?? 0),
  )
}

/** From each port to its TAP, after the rules of other faults, and back. */
function redirections({ namespace, ports }: PortGroup): FaultChain[] {
  return ports.flatMap((port) => [
    portChain(port, 'egress', [`meta mark != ${MARKS.delayed} fwd to "${port.tap}"`], 1),
    portChain({ namespace, device: port.tap }, 'ingress', [`meta mark set ${MARKS.delayed} fwd to "${port.device}"`]),
  ])
}

async function startDelayLine(group: PortGroup, shape: Shape): Promise<void> {
  const { namespace, dropsFile, log } = group
  const options: DelayLineOptions = { shape, taps: group.ports.map(({ tap }) => tap), dropsFile }
  const command = withOwnProgram(['flannelette', 'lab', 'delay-line', JSON.stringify(options)])
  const identity = startInNamespace(namespace, command, log)
  writeFileSync(group.processFile, JSON.stringify(identity))
  const hasStarted = await pollUntil(() => existsSync(dropsFile), { limitMs: START_LIMIT_MS, program: identity })
  if (!hasStarted) throw new FlanneletteError('lab-state', `the delay line did not start: ${lastLine(log)}`)
  const commands = options.taps.flatMap((tap) => [
    `link set dev ${tap} addrgenmode none`,
    `link set dev ${tap} txqueuelen ${MAX_FRAMES} up`,
  ])
  await batch('ip', commands, { namespace })
  await loadChains(REDIRECTING_TABLE, redirections(group))
}

async function stopDelayLine(group: PortGroup): Promise<void> {
  await endProcesses([JSON.parse(readFileSync(group.processFile, 'utf8'))], STOP_LIMIT_MS)
  // The kernel may close the TAPs after the process is gone, and the next delay line needs their names.
  const commands = group.ports.map(({ tap }) => `link delete ${tap}`)
  await batchEach('ip', commands, { namespace: group.namespace })
  for (const file of [group.processFile, group.dropsFile]) rmSync(file, { force: true })
  await removeChains(REDIRECTING_TABLE, redirections(group))
}
