// The Docker network with the upper half of the node's subnet. It needs no firewall rule of ours, so it also works on a
// kernel without nftables: Docker does not masquerade it, and the daemon masquerades what leaves the pod network.

import { rmSync } from 'node:fs'
import { holdsAlready, writeFileAtomically } from '../../base/atomic-file.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { isInstalled, MissingProgramError } from '../../host/command.ts'
import {
  DOCKER,
  DormantEngineError,
  ENGINE_NETWORK,
  hasNetwork,
  inspectEngineNetwork,
  nonWakingCommand,
  OWN_LABEL,
  PODMAN,
  runEngine,
} from '../../host/container-engine.ts'
import { DOCKER_BRIDGE } from '../../host/engine-bridges.ts'
import { isDaemonService } from '../../host/engine-unit-state.ts'
import type { SubnetEnv } from '../delegate-config.ts'
import { forgetFixedRange, needsFixedRange, recordFixedRange } from './address-ranges.ts'
import { creationOptions, describePresent, describeWanted, type InspectedNetwork } from './docker-settings.ts'
import {
  createNetwork,
  describeShare,
  foreignNetworkError,
  type NetworkOptions,
  type NetworkRemoval,
  type NetworkSetup,
  refuseContainers,
  refuseNetworkOf,
  removeOutdatedNetwork,
  removeUnusedNetwork,
  whyOutdated,
} from './engine-network.ts'
import { installEngineUnit, removeEngineUnit } from './engine-unit.ts'
import { type ContainerHost, readShare, refuseSharedAddresses } from './subnet-share.ts'

/** The fields that are read of the server in `docker version`. */
interface DockerServer {
  readonly Version: string
  readonly Components?: readonly { readonly Name: string }[]
}

/** Brings network and unit to the state that subnet.env and Docker's version call for. @throws FlanneletteError */
export async function setUpDockerNetwork(
  host: ContainerHost,
  { fixedRange }: NetworkOptions = {},
): Promise<NetworkSetup> {
  const share = readShare(host.subnetFile, 'upper')
  refuseNetworkOf(PODMAN, host.stateDirectory)
  const version = await readMajorVersion()
  const present = await inspectEngineNetwork<InspectedNetwork>(DOCKER)
  const isNew = present === null && !hasNetwork(DOCKER, host.stateDirectory)
  const hasFixedRange = needsFixedRange(share.subnets, host.stateDirectory, { isRequested: fixedRange, isNew })
  const options = creationOptions(share, version, hasFixedRange)
  if (present !== null && !isOwn(present)) throw foreignNetworkError(DOCKER)
  await refuseSharedAddresses(share, present === null ? null : DOCKER_BRIDGE)

  const changes: string[] = []
  const wanted = describeWanted(share, version)
  const outdated =
    present &&
    whyOutdated(describePresent(present), wanted, {
      isPresent: hasRange(present),
      isNeeded: hasFixedRange,
      isRefused: fixedRange === false,
    })
  // After an interrupted creation, the network no longer counts as new.
  if (isNew) recordFixedRange(host.stateDirectory, hasFixedRange)
  // The record comes first, so that `leave` finds a network whose creation was interrupted.
  if (!hasNetwork(DOCKER, host.stateDirectory)) {
    writeFileAtomically(DOCKER.recordFile(host.stateDirectory), '', { mode: 0o644, durable: true })
  }
  if (present === null || outdated !== null) {
    const differsOnlyInMtu = present !== null && describePresent(present, share.mtuBytes) === wanted
    if (outdated !== null) changes.push(await removeOutdatedNetwork(DOCKER, outdated, differsOnlyInMtu))
    changes.push(await createNetwork(DOCKER, options, wanted))
  }
  const record = DOCKER.recordFile(host.stateDirectory)
  if (!holdsAlready(record, recordText(share)))
    writeFileAtomically(record, recordText(share), { mode: 0o644, durable: true })
  if (fixedRange !== undefined) recordFixedRange(host.stateDirectory, fixedRange)
  const isPersistent = await isDaemonService()
  if (isPersistent) changes.push(...(await installEngineUnit(DOCKER, host)))
  return { share, hasFixedRange, changes, isPersistent }
}

/** Resolves with whether a setup would start a stopped Docker, only to find the subnets and the MTU that it has left there. */
export async function wouldWakeDockerInVain(host: ContainerHost): Promise<boolean> {
  if (!holdsAlready(DOCKER.recordFile(host.stateDirectory), recordText(readShare(host.subnetFile, 'upper'))))
    return false
  try {
    await nonWakingCommand(DOCKER)
    return false
  } catch (error) {
    if (error instanceof DormantEngineError) return true
    throw error
  }
}

function recordText({ subnets, mtuBytes }: SubnetEnv): string {
  return `${describeShare(subnets, mtuBytes)}\n`
}

/**
 * A host must be able to leave while Docker is stopped or broken. Then the network stays, and the result says so.
 * Its record stays too, so that a repetition removes it.
 * @throws FlanneletteError `device-busy` before any change
 */
export async function removeDockerNetwork(stateDirectory: string): Promise<NetworkRemoval> {
  if (!hasNetwork(DOCKER, stateDirectory)) return { changes: [], failure: null }
  const { isPresent, failure } = await findOwnNetwork()
  const changes = isPresent ? [await removeUnusedNetwork(DOCKER, 'cannot be removed')] : []
  changes.push(...(await removeEngineUnit(DOCKER)))
  if (failure === null) forgetDockerNetwork(stateDirectory)
  return { changes, failure }
}

export function forgetDockerNetwork(stateDirectory: string): void {
  forgetFixedRange(stateDirectory)
  rmSync(DOCKER.recordFile(stateDirectory), { force: true })
}

/** Changes nothing. @throws FlanneletteError `device-busy` */
export async function refuseDockerContainers(): Promise<void> {
  const { isPresent } = await findOwnNetwork()
  if (isPresent) await refuseContainers(DOCKER, 'cannot be removed')
}

async function findOwnNetwork(): Promise<{ isPresent: boolean; failure: FlanneletteError | null }> {
  if (!isInstalled('docker')) return { isPresent: false, failure: null }
  try {
    const network = await inspectEngineNetwork<InspectedNetwork>(DOCKER)
    return { isPresent: network !== null && isOwn(network), failure: null }
  } catch (cause) {
    const message = `the Docker network ${ENGINE_NETWORK} stays: ${(cause as Error).message}`
    const remedy = steps(
      step(
        'When Docker runs again, list the containers of the network, and remove them.',
        sh`docker ps --all --filter ${`network=${ENGINE_NETWORK}`}`,
      ),
      step('Then remove the network.', sh`docker network rm ${ENGINE_NETWORK}`),
    )
    return { isPresent: false, failure: new FlanneletteError('host-command', message, { remedy, cause }) }
  }
}

/** The version of the daemon counts, not that of the client. @throws FlanneletteError `host-command` */
async function readMajorVersion(): Promise<number> {
  if (!isInstalled('docker')) throw new MissingProgramError('docker')
  const printed = await runEngine(DOCKER, 'version', '--format', '{{json .Server}}').catch((cause: Error) => {
    const remedy = steps(
      step('Start Docker.', sh`systemctl start docker`),
      step('If docker is only an alias for Podman, set up a Podman network instead.', sh`flannelette podman-network`),
    )
    throw new FlanneletteError('host-command', cause.message, { remedy, cause })
  })
  const { Version, Components = [] }: DockerServer = JSON.parse(printed)
  if (Components.some(({ Name }) => Name === 'Podman Engine')) {
    const remedy = step('Set up a Podman network instead.', sh`flannelette podman-network`)
    throw new FlanneletteError('host-command', 'Podman answers on the socket of Docker', { remedy })
  }
  // A build from Docker's main branch has a version such as `dev`, and is newer than all releases.
  return /^\d/.test(Version) ? Number.parseInt(Version, 10) : Number.POSITIVE_INFINITY
}

function hasRange({ IPAM }: InspectedNetwork): boolean {
  return (IPAM.Config ?? []).some(({ IPRange }) => Boolean(IPRange))
}

function isOwn({ Labels }: InspectedNetwork): boolean {
  return Labels?.[OWN_LABEL] !== undefined
}
