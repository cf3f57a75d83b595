// The events of an engine: from Docker's socket, or from a process of Podman, whose socket is off by default.
import { spawn } from 'node:child_process'
import { get } from 'node:http'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { orNull } from '../base/or-null.ts'
import type { Watch } from '../base/reconciler.ts'
import { endingWithParent } from '../host/command.ts'
import { type ContainerEngine, DOCKER, DOCKER_SOCKET, nonWakingCommand } from '../host/container-engine.ts'
import { sharedLabelsOf } from './name-plan.ts'

/** Before a container's process runs, Docker says `connect`, and Podman says `init`. */
const STARTS = ['connect', 'init', 'start']
/** Podman says `died` and `remove` where Docker says `die` and `destroy`. */
const ENDS = ['disconnect', 'die', 'died', 'destroy', 'remove']
const ACTIONS = [...STARTS, ...ENDS, 'create', 'rename', 'pause', 'unpause', 'health_status']

export interface ContainerEvent {
  readonly id: string
  readonly isStart: boolean
  /** The container's labels below any.internal; `null` if the event does not tell them. */
  readonly labels: readonly string[] | null
}

type Attributes = Readonly<Record<string, string>>

/** Docker has `Action` and `Actor`, and Podman has the other fields. */
interface PrintedEvent {
  readonly Type?: string
  readonly Action?: string
  readonly Actor?: { readonly ID?: string; readonly Attributes?: Attributes | null }
  readonly Status?: string
  readonly ID?: string
  readonly Name?: string
  readonly Attributes?: Attributes | null
  readonly health_status?: string
}

/**
 * Returns a function that reads one line of JSON. It returns `null` for a line without news of a container: Podman reports each
 * run of a health check, and both engines also report images, networks and volumes.
 */
export function eventParser(): (line: string) => ContainerEvent | null {
  const healthById = new Map<string, string>()
  return (line) => {
    const printed: PrintedEvent = orNull(() => JSON.parse(line)) ?? {}
    const { Type, Actor, Name, health_status: health } = printed
    const action = printed.Action ?? printed.Status ?? ''
    const attributes = Actor?.Attributes ?? printed.Attributes ?? {}
    const isOfContainer = Type === 'container'
    const id = isOfContainer
      ? (Actor?.ID ?? printed.ID)
      : action.endsWith('connect') && (attributes.container ?? printed.ID)
    if (!id) return null
    if (action !== 'health_status' || !health) healthById.delete(id)
    else if (healthById.get(id) === health) return null
    else healthById.set(id, health)
    const [project = null, service = null] = ['project', 'service'].map(
      (key) => attributes[`com.docker.compose.${key}`],
    )
    const labels = isOfContainer ? sharedLabelsOf({ name: Name ?? attributes.name ?? '', project, service }) : null
    return { id, isStart: STARTS.includes(action), labels }
  }
}

/**
 * Reports the events from now on. `onEnd` is called once, also after a failure, which the next reading of the containers reports.
 * @throws DormantEngineError in place of starting Docker through its socket
 */
export async function watchEvents(
  engine: ContainerEngine,
  onEvent: (event: ContainerEvent) => void,
  onEnd: () => void,
): Promise<Watch> {
  // This covers the time until the engine listens.
  const since = `${Math.floor(Date.now() / 1000)}`
  const parse = eventParser()
  const read = (lines: Readable): void => {
    createInterface(lines)
      .on('error', () => {})
      .on('line', (line) => {
        const event = parse(line)
        if (event !== null) onEvent(event)
      })
  }
  const command = await nonWakingCommand(engine, 'events', '--format=json', '--since', since)
  if (engine === DOCKER) {
    const path = `/events?${new URLSearchParams({ since, filters: JSON.stringify({ event: ACTIONS }) })}`
    const call = get({ socketPath: DOCKER_SOCKET, path, agent: false }, read)
    call.on('error', () => {}).on('close', onEnd)
    return { stop: () => call.destroy() }
  }
  const [program, ...args] = endingWithParent([...command, ...ACTIONS.map((action) => `--filter=event=${action}`)])
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'ignore'] })
  read(child.on('error', () => {}).on('close', onEnd).stdout)
  return { stop: () => child.kill() }
}
