// The container engines that can have the network of this node, and how to call them.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { FlanneletteError } from '../base/errors.ts'
import { attempt, run } from './command.ts'
import { containerRulesFile } from './firewall/container-rules.ts'
import { hasSystemd } from './has-systemd.ts'

export const ENGINE_NETWORK = 'flannelette'
export const OWN_LABEL = 'flannelette'
export const DOCKER_SOCKET = '/var/run/docker.sock'
/** The first command of Podman after a boot refreshes all its containers, and that of Docker may start its daemon. */
export const ENGINE_LIMIT = { timeoutMs: 120_000 }

export interface ContainerEngine {
  readonly name: 'Podman' | 'Docker'
  readonly program: 'podman' | 'docker'
  /** The words before each command of the program. */
  readonly globalOptions: readonly string[]
  /** Returns the file that exists while the node has the network. Reading it needs no running engine. */
  readonly recordFile: (stateDirectory: string) => string
}

export const PODMAN: ContainerEngine = {
  name: 'Podman',
  program: 'podman',
  globalOptions: [],
  recordFile: containerRulesFile,
}

export const DOCKER: ContainerEngine = {
  name: 'Docker',
  program: 'docker',
  // DOCKER_HOST or a context of root may name the Docker of another host, which must not get this node's subnet.
  globalOptions: ['--host', `unix://${DOCKER_SOCKET}`],
  recordFile: (stateDirectory) => join(stateDirectory, 'docker-network'),
}

/** Resolves with the output. @throws FlanneletteError `host-command` */
export function runEngine({ program, globalOptions }: ContainerEngine, ...args: string[]): Promise<string> {
  return run([program, ...globalOptions, ...args], ENGINE_LIMIT)
}

/** Returns whether the network was set up for this node. Asks no program: a call of Podman creates its directories. */
export function hasNetwork(engine: ContainerEngine, stateDirectory: string): boolean {
  return existsSync(engine.recordFile(stateDirectory))
}

/** Returns the engine for which the network was set up; `null` if there is none. */
export function recordedEngine(stateDirectory: string): ContainerEngine | null {
  return [DOCKER, PODMAN].find((engine) => hasNetwork(engine, stateDirectory)) ?? null
}

/** Docker does not run, and a call would start it, because systemd listens on its socket. */
export class DormantEngineError extends FlanneletteError {
  readonly isStarting: boolean

  constructor(unitState: string) {
    super('host-command', 'docker.service does not run')
    this.isStarting = unitState === 'activating'
  }
}

/**
 * A stop of Docker could still come between our check and the client's connection. In this scope systemd refuses the client
 * once the stop is queued, and ends a running one before it stops Docker.
 */
const WHILE_DOCKER_RUNS = [
  '--scope',
  '--quiet',
  '--collect',
  '-p',
  'Requisite=docker.service',
  '-p',
  'After=docker.service',
]

/**
 * Resolves with a command line of the engine that cannot start a stopped Docker. One that runs without the socket of systemd, as
 * the snap does, can simply be asked. @throws DormantEngineError
 */
export async function nonWakingCommand(engine: ContainerEngine, ...args: string[]): Promise<[string, ...string[]]> {
  const command: [string, ...string[]] = [engine.program, ...engine.globalOptions, ...args]
  if (engine !== DOCKER || !hasSystemd()) return command
  const { stdout } = await attempt(['systemctl', 'is-active', 'docker.socket', 'docker.service'])
  const [socket, service = ''] = stdout.split('\n')
  if (socket !== 'active') return command
  if (!['active', 'reloading'].includes(service)) throw new DormantEngineError(service)
  return ['systemd-run', ...WHILE_DOCKER_RUNS, ...command]
}

/** As {@link runEngine}, but never starts a stopped Docker. @throws FlanneletteError `host-command`, DormantEngineError */
export async function askEngine(
  engine: ContainerEngine,
  args: readonly string[],
  signal?: AbortSignal,
): Promise<string> {
  return run(await nonWakingCommand(engine, ...args), { ...ENGINE_LIMIT, signal }).catch(async (error: unknown) => {
    await nonWakingCommand(engine) // throws the better reason if Docker has stopped meanwhile
    throw error
  })
}

/** Resolves with the engine's description of the network; `null` if it has none. @throws FlanneletteError `host-command` */
export async function inspectEngineNetwork<Network>(engine: ContainerEngine, ask = runEngine): Promise<Network | null> {
  // `network inspect` has one exit code for a missing network and for a failure.
  const names = await ask(engine, 'network', 'ls', '--format', '{{.Name}}')
  if (!names.split('\n').includes(ENGINE_NETWORK)) return null
  return JSON.parse(await ask(engine, 'network', 'inspect', ENGINE_NETWORK))[0]
}
