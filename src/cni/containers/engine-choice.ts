// Finds the container engine that gets the network of a new node.

import { existsSync } from 'node:fs'
import { isInstalled } from '../../host/command.ts'
import { readConfiguredBridges } from '../../host/configured-bridges.ts'
import { askEngine, type ContainerEngine, DOCKER, PODMAN } from '../../host/container-engine.ts'

/** A Docker that hangs must not hold up a host that can do without it. */
const PROBE_LIMIT_MS = 20_000

export interface EngineFacts {
  /** `absent` also for a client without a daemon, and for the alias of podman-docker. */
  readonly docker: 'running' | 'stopped' | 'absent'
  readonly hasPodman: boolean
  /** True if a kubelet has run here, or a CNI config gives the node's subnet to pods. */
  readonly hasCniPods: boolean
}

export type EngineChoice =
  | { readonly engine: ContainerEngine }
  /** `why` is a clause. `candidates` can get the network later. */
  | { readonly engine: null; readonly why: string; readonly candidates: readonly ContainerEngine[] }

/** A Docker that runs comes first: Podman has no daemon, so its presence does not show that it is in use. */
export function chooseEngine({ docker, hasPodman, hasCniPods }: EngineFacts): EngineChoice {
  if (hasCniPods) return { engine: null, why: "a CNI plugin may give the node's subnet to pods", candidates: [] }
  if (docker === 'running') return { engine: DOCKER }
  if (hasPodman) return { engine: PODMAN }
  if (docker === 'stopped') return { engine: null, why: 'Docker does not run', candidates: [DOCKER] }
  return { engine: null, why: 'neither Docker nor Podman is installed', candidates: [DOCKER, PODMAN] }
}

/** Starts no engine. */
export async function readEngineFacts(): Promise<EngineFacts> {
  return {
    docker: await readDockerState(),
    hasPodman: isInstalled('podman'),
    hasCniPods: existsSync('/var/lib/kubelet') || readConfiguredBridges().some(({ subnet }) => subnet === undefined),
  }
}

export async function readDockerState(): Promise<EngineFacts['docker']> {
  if (!isInstalled('docker')) return 'absent'
  const withoutResponse = isInstalled('dockerd') ? 'stopped' : 'absent'
  if (!existsSync('/var/run/docker.sock')) return withoutResponse
  return askEngine(DOCKER, ['version', '--format', '{{json .Server}}'], AbortSignal.timeout(PROBE_LIMIT_MS)).then(
    // Podman calls its component "Podman Engine", and its own client lists none.
    (server) => (/"Name":\s*"Engine"/.test(server) ? 'running' : 'absent'),
    () => withoutResponse,
  )
}
