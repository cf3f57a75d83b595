// What the networks of Podman and of Docker have in common: the upper half of the node's subnet, and the rule
// that no network is removed below its containers.

import { FlanneletteError } from '../../base/errors.ts'
import { placeholder, sh, step, steps } from '../../base/remedy.ts'
import { sanitize } from '../../base/text.ts'
import { type ContainerEngine, ENGINE_NETWORK, hasNetwork, OWN_LABEL, runEngine } from '../../host/container-engine.ts'
import type { SubnetEnv } from '../delegate-config.ts'

export interface NetworkOptions {
  /** Default: true for a new network; any other stays as it is. */
  readonly fixedRange?: boolean
}

interface FixedRangeState {
  readonly isPresent: boolean
  readonly isNeeded: boolean
  /** True with `--no-fixed-range`. */
  readonly isRefused: boolean
}

export interface NetworkSetup {
  readonly share: SubnetEnv
  /** True if the engine leaves a range to `--ip`. A network that is created again keeps this property. */
  readonly hasFixedRange: boolean
  readonly changes: readonly string[]
  /** False if no unit repeats the command after each start of the daemon. */
  readonly isPersistent: boolean
}

export interface NetworkRemoval {
  readonly changes: readonly string[]
  /** Why the network itself stays; `null` if it is gone. */
  readonly failure: FlanneletteError | null
}

/**
 * The addresses of the host do not show this conflict: Podman has no bridge without containers, nor Docker before its start.
 * @throws FlanneletteError `network-overlap`
 */
export function refuseNetworkOf(other: ContainerEngine, stateDirectory: string): void {
  if (!hasNetwork(other, stateDirectory)) return
  const message = `the ${other.name} network ${ENGINE_NETWORK} has the upper half of this node's subnet`
  const removal = sh`flannelette ${`${other.program}-network`} --remove`
  const remedy = steps(
    `Start the containers of this host with ${other.name}.`,
    step('Or remove that network first.', removal),
  )
  throw new FlanneletteError('network-overlap', message, { remedy })
}

export function foreignNetworkError({ name, program }: ContainerEngine): FlanneletteError {
  const message = `${name} has a network ${ENGINE_NETWORK} that this command did not create`
  const remedy = step('If that network is unused, remove it.', sh`${program} network rm ${ENGINE_NETWORK}`)
  return new FlanneletteError('device-foreign', message, { remedy })
}

/** Stopped containers count: they could not start again. @throws FlanneletteError `device-busy` */
export async function refuseContainers(engine: ContainerEngine, predicate: string): Promise<void> {
  const listed = await runEngine(
    engine,
    'ps',
    '--all',
    '--filter',
    `network=${ENGINE_NETWORK}`,
    '--format',
    '{{.Names}}',
  )
  const names = listed.split('\n').filter(Boolean)
  if (names.length === 0) return
  const users = sanitize(names.join(', '), 200)
  const message = `the ${engine.name} network ${ENGINE_NETWORK} ${predicate}; containers use it: ${users}`
  const disconnection = sh`${engine.program} network disconnect ${ENGINE_NETWORK} ${placeholder('NAME')}`
  const remedy = steps(
    step('Remove these containers, or disconnect each of them.', disconnection),
    'Then repeat this command.',
  )
  throw new FlanneletteError('device-busy', message, { remedy })
}

/** Resolves with the change. @throws FlanneletteError `host-command` */
export async function createNetwork(engine: ContainerEngine, options: string[], settings: string): Promise<string> {
  await runEngine(engine, 'network', 'create', ...options, '--label', `${OWN_LABEL}=true`, ENGINE_NETWORK)
  return `created the ${engine.name} network ${ENGINE_NETWORK} with ${settings}`
}

/** Resolves with the change. @throws FlanneletteError `device-busy`, with `predicate` as the reason for the removal */
export async function removeUnusedNetwork(engine: ContainerEngine, predicate: string): Promise<string> {
  await refuseContainers(engine, predicate)
  await runEngine(engine, 'network', 'rm', ENGINE_NETWORK)
  return `removed the ${engine.name} network ${ENGINE_NETWORK}`
}

/** Containers keep a network from getting the node's MTU. They still work, because their host fragments or sends ICMP. */
export class OutdatedMtuError extends FlanneletteError {}

/** Resolves with the change. @throws FlanneletteError `device-busy`, as {@link OutdatedMtuError} if `differsOnlyInMtu` */
export async function removeOutdatedNetwork(
  engine: ContainerEngine,
  why: string,
  differsOnlyInMtu: boolean,
): Promise<string> {
  try {
    return await removeUnusedNetwork(engine, why)
  } catch (error) {
    const isBusy = error instanceof FlanneletteError && error.code === 'device-busy'
    throw isBusy && differsOnlyInMtu ? new OutdatedMtuError(error.code, error.message, { remedy: error.remedy }) : error
  }
}

/** Returns why an existing network must be created again, as a predicate; `null` if it can stay. */
export function whyOutdated(present: string, wanted: string, range: FixedRangeState): string | null {
  if (present !== wanted) return `has ${present}, and this node needs ${wanted}`
  if (range.isNeeded && !range.isPresent) return 'must be created again to get a range for fixed addresses'
  if (range.isRefused && range.isPresent) return 'must be created again to give up its range for fixed addresses'
  return null
}

export function describeShare(subnets: readonly string[], mtuBytes: number): string {
  return `${subnets.join(', ')} and the MTU ${mtuBytes}`
}
