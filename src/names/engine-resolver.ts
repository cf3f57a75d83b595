// How the resolver of the engine treats a container without `dns:`. The service does the same for a container with `dns:`.
import { askEngine, type ContainerEngine, DOCKER, PODMAN } from '../host/container-engine.ts'
import type { Container } from './containers.ts'
import { dnsLabel, type ServedName } from './name-plan.ts'

const VERSION_LIMIT_MS = 5000

export interface EngineResolver {
  /** Docker's own options may replace the servers of the host. */
  readonly isDocker: boolean
  /** Docker before 24 asks the next server after a response of "no such name" that is not authoritative. */
  readonly doubtsUnknownNames: boolean
  /** With Podman 4.3, `dns:` replaces the engine's resolver, which alone knows the bare names of containers. */
  readonly isBypassed: boolean
}

/** Even `docker --version` connects to the engine, and would start a stopped Docker through its socket. */
export async function readEngineResolver(engine: ContainerEngine | null): Promise<EngineResolver> {
  if (engine === null) return engineResolverOf(null, '')
  // An engine whose version is not known counts as a recent one, until it runs and is asked again.
  const printed = await askEngine(engine, ['--version'], AbortSignal.timeout(VERSION_LIMIT_MS)).catch(() => '')
  return engineResolverOf(engine, printed)
}

export function engineResolverOf(engine: ContainerEngine | null, printedVersion: string): EngineResolver {
  const [major = Number.NaN, minor = Number.NaN] =
    /version (\d+)\.(\d+)/.exec(printedVersion)?.slice(1).map(Number) ?? []
  return {
    isDocker: engine === DOCKER,
    doubtsUnknownNames: engine === DOCKER && major < 24,
    isBypassed: engine === PODMAN && (major < 4 || (major === 4 && minor < 4)),
  }
}

/** Returns the names that Podman's resolver gives to the running containers. */
export function bareNamesOf(containers: readonly Container[]): ServedName[] {
  return containers.flatMap(({ name, aliases, addresses, pid }) => {
    const labels = new Set([name, ...aliases].flatMap((each) => dnsLabel(each) ?? []))
    const names = pid === 0 ? [] : [...labels].flatMap((label) => [label, `${label}.dns.podman`])
    return names.flatMap((each) => addresses.map((address) => ({ name: each, address, pid })))
  })
}
