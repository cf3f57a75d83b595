// The Podman network with the upper half of the node's subnet. Only options that Podman 4.3 has are used.

import { rmSync } from 'node:fs'
import { holdsAlready, writeFileAtomically } from '../../base/atomic-file.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { attempt, commandFailure, isInstalled, MissingProgramError, run } from '../../host/command.ts'
import {
  DOCKER,
  ENGINE_LIMIT,
  ENGINE_NETWORK,
  hasNetwork,
  OWN_LABEL,
  PODMAN,
  runEngine,
} from '../../host/container-engine.ts'
import { isDaemonService } from '../../host/engine-unit-state.ts'
import { containerRulesFile, findLostTables } from '../../host/firewall/container-rules.ts'
import { KernelRefusal, programFailure } from '../../host/firewall/program-failure.ts'
import { KERNEL_FEATURES } from '../../host/kernel-features.ts'
import { forgetFixedRange, needsFixedRange, recordFixedRange, subnetOptions } from './address-ranges.ts'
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
import { removePodmanLeftovers } from './podman-leftovers.ts'
import { NO_PODMAN_RULES, podmanRules } from './podman-rules.ts'
import { type ContainerHost, readShare, refuseSharedAddresses } from './subnet-share.ts'

/** The fields that are read of `podman network inspect`. */
interface InspectedNetwork {
  readonly network_interface: string
  readonly subnets?: readonly { readonly subnet: string; readonly lease_range?: object }[]
  readonly options?: { readonly mtu?: string }
  readonly labels?: Readonly<Record<string, string>>
}

/** Brings network, rules and unit to the state that subnet.env calls for. @throws FlanneletteError */
export async function setUpPodmanNetwork(
  host: ContainerHost,
  { fixedRange }: NetworkOptions = {},
): Promise<NetworkSetup> {
  const share = readShare(host.subnetFile, 'upper')
  refuseNetworkOf(DOCKER, host.stateDirectory)
  for (const program of ['podman', 'nft']) if (!isInstalled(program)) throw new MissingProgramError(program)
  const rules = podmanRules(share)
  await checkRules(rules)
  const present = await inspectNetwork()
  if (present !== null && !isOwn(present)) throw foreignNetworkError(PODMAN)
  if (present === null) await removePodmanLeftovers(share.subnets)
  await refuseSharedAddresses(share, present?.network_interface ?? null)
  const isNew = present === null && !hasNetwork(PODMAN, host.stateDirectory)
  const hasFixedRange = needsFixedRange(share.subnets, host.stateDirectory, { isRequested: fixedRange, isNew })
  const changes: string[] = []
  const wanted = describeShare(share.subnets, share.mtuBytes)
  const outdated =
    present &&
    whyOutdated(describeNetwork(present), wanted, {
      isPresent: hasRange(present),
      isNeeded: hasFixedRange,
      isRefused: fixedRange === false,
    })
  // After an interrupted creation, the network no longer counts as new.
  if (isNew) recordFixedRange(host.stateDirectory, hasFixedRange)
  // The file of the rules is also the record that this host has the network, so it is written before the network.
  const file = containerRulesFile(host.stateDirectory)
  const hasRulesFile = holdsAlready(file, rules)
  // This comes first: containers that keep the network from getting a new MTU still need its rules after a boot.
  if (hasRulesFile) changes.push(...(await restoreRules(rules)))
  const differsOnlyInMtu = hasRulesFile && present !== null && describeNetwork(present, share.mtuBytes) === wanted
  if (present !== null && outdated !== null) {
    changes.push(await removeOutdatedNetwork(PODMAN, outdated, differsOnlyInMtu))
    await removePodmanLeftovers(subnetsOf(present))
  }
  if (!hasRulesFile) {
    writeFileAtomically(file, rules, { mode: 0o644, durable: true })
    changes.push(`wrote ${file}: packets to other pods keep their source address`)
  }
  if (present === null || outdated !== null) {
    const options = [...subnetOptions(share.subnets, hasFixedRange), '--opt', `mtu=${share.mtuBytes}`]
    changes.push(await createNetwork(PODMAN, options, wanted))
  }
  await run(['nft', '-f', '-'], { input: rules })
  if (fixedRange !== undefined) recordFixedRange(host.stateDirectory, fixedRange)
  const isPersistent = await isDaemonService()
  if (isPersistent) changes.push(...(await installEngineUnit(PODMAN, host)))
  return { share, hasFixedRange, changes, isPersistent }
}

/** Changes nothing. @throws FlanneletteError `host-command` on a kernel without nf_tables or its NAT */
async function checkRules(rules: string): Promise<void> {
  const argv = ['nft', '--check', '-f', '-']
  const result = await attempt(argv, { input: rules })
  if (result.exitCode === 0) return
  const failure = programFailure(argv, result)
  if (!(failure instanceof KernelRefusal)) throw failure
  const options = [...KERNEL_FEATURES.nftables.options, 'CONFIG_NFT_NAT'].join(', ')
  const message = `\`flannelette podman-network\` needs nf_tables with NAT, which this kernel lacks (${failure.message})`
  const remedy = steps(
    step('Use Docker, whose network does not need nf_tables.', sh`flannelette docker-network`),
    `Or boot a kernel with ${options}.`,
  )
  throw new FlanneletteError('host-command', message, { remedy })
}

/** Resolves with a change for each table that the kernel had lost. */
async function restoreRules(rules: string): Promise<string[]> {
  const faults = await findLostTables(rules)
  if (faults.length > 0) await run(['nft', '-f', '-'], { input: rules })
  return faults.map((fault) => `loaded the rules again: ${fault}`)
}

/** @throws FlanneletteError `device-busy` before any change */
export async function removePodmanNetwork(stateDirectory: string): Promise<NetworkRemoval> {
  if (!hasNetwork(PODMAN, stateDirectory)) return { changes: [], failure: null }
  const changes: string[] = []
  const network = await findOwnNetwork()
  if (network !== null) {
    changes.push(await removeUnusedNetwork(PODMAN, 'cannot be removed'))
    await removePodmanLeftovers(subnetsOf(network))
  }
  changes.push(...(await removeEngineUnit(PODMAN)))
  await removeRules()
  forgetFixedRange(stateDirectory)
  rmSync(containerRulesFile(stateDirectory))
  // The daemon restores the rules for as long as the file exists.
  await removeRules()
  changes.push(`removed ${containerRulesFile(stateDirectory)} and its rules`)
  return { changes, failure: null }
}

async function removeRules(): Promise<void> {
  if (isInstalled('nft')) await run(['nft', '-f', '-'], { input: NO_PODMAN_RULES })
}

/** Changes nothing. @throws FlanneletteError `device-busy` */
export async function refusePodmanContainers(): Promise<void> {
  if ((await findOwnNetwork()) !== null) await refuseContainers(PODMAN, 'cannot be removed')
}

async function findOwnNetwork(): Promise<InspectedNetwork | null> {
  const network = isInstalled('podman') ? await inspectNetwork() : null
  return network !== null && isOwn(network) ? network : null
}

function subnetsOf({ subnets = [] }: InspectedNetwork): string[] {
  return subnets.map(({ subnet }) => subnet)
}

function hasRange({ subnets = [] }: InspectedNetwork): boolean {
  return subnets.some((subnet) => subnet.lease_range !== undefined)
}

function isOwn({ labels }: InspectedNetwork): boolean {
  return labels?.[OWN_LABEL] !== undefined
}

async function inspectNetwork(): Promise<InspectedNetwork | null> {
  const argv = ['podman', 'network', 'exists', ENGINE_NETWORK]
  const result = await attempt(argv, ENGINE_LIMIT)
  // podman-network-exists(1): 1 stands for a missing network, 125 for a failure.
  if (result.exitCode === 1) return null
  if (result.exitCode !== 0) throw commandFailure(argv, result)
  return JSON.parse(await runEngine(PODMAN, 'network', 'inspect', ENGINE_NETWORK))[0]
}

function describeNetwork(network: InspectedNetwork, mtuBytes = Number(network.options?.mtu)): string {
  return describeShare(subnetsOf(network), mtuBytes)
}
