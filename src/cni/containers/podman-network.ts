// The Podman network with the upper half of the node's subnet. Only options that Podman 4.3 has are used.

import { existsSync, rmSync } from 'node:fs'
import { holdsAlready, writeFileAtomically } from '../../base/atomic-file.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { sanitize } from '../../base/text.ts'
import { attempt, commandFailure, isInstalled, MissingProgramError, run } from '../../host/command.ts'
import { containerRulesFile, findLostTables } from '../../host/firewall/container-rules.ts'
import type { SubnetEnv } from '../delegate-config.ts'
import { NO_PODMAN_RULES, podmanRules } from './podman-rules.ts'
import { installPodmanUnit, isDaemonService, removePodmanUnit } from './podman-unit.ts'
import { type ContainerHost, readShare, refuseSharedAddresses } from './subnet-share.ts'

export const PODMAN_NETWORK = 'flannelette'
/** Marks the network as made by this command. */
const LABEL = 'flannelette'
/** The first command of Podman after a boot refreshes all its containers. */
const PODMAN_LIMIT = { timeoutMs: 120_000 }

/** The fields that are read of `podman network inspect`. */
interface InspectedNetwork {
  readonly network_interface: string
  readonly subnets?: readonly { readonly subnet: string }[]
  readonly options?: { readonly mtu?: string }
  readonly labels?: Readonly<Record<string, string>>
}

interface PodmanSetup {
  readonly share: SubnetEnv
  readonly changes: readonly string[]
  /** False if the operator must repeat the command after a boot. */
  readonly isPersistent: boolean
}

/** Brings network, rules and unit to the state that subnet.env calls for. @throws FlanneletteError */
export async function setUpPodmanNetwork(host: ContainerHost): Promise<PodmanSetup> {
  const share = readShare(host.subnetFile, 'upper')
  for (const program of ['podman', 'nft']) if (!isInstalled(program)) throw new MissingProgramError(program)
  const rules = podmanRules(share)
  // A kernel without NAT in nftables ends the command before its first change.
  await run(['nft', '--check', '-f', '-'], { input: rules })
  const present = await inspectNetwork()
  if (present !== null && !isOwn(present)) {
    throw new FlanneletteError(
      'device-foreign',
      `Podman has a network ${PODMAN_NETWORK} that this command did not create`,
      {
        remedy: `remove it if it is unused: podman network rm ${PODMAN_NETWORK}`,
      },
    )
  }
  await refuseSharedAddresses(share, present?.network_interface ?? null)
  const changes: string[] = []
  const before = present && describeNetwork(present)
  const wanted = describeShare(share.subnets, share.mtuBytes)
  // The file of the rules is also the record that this host has the network, so it is written before the network.
  const file = containerRulesFile(host.stateDirectory)
  const hasRulesFile = holdsAlready(file, rules)
  // This comes first: containers that keep the network from getting a new MTU still need its rules after a boot.
  if (hasRulesFile) changes.push(...(await restoreRules(rules)))
  if (before !== null && before !== wanted)
    changes.push(await removeNetwork(`has ${before}, and this node needs ${wanted}`))
  if (!hasRulesFile) {
    writeFileAtomically(file, rules, { mode: 0o644, durable: true })
    changes.push(`wrote ${file}: packets to other pods keep their source address`)
  }
  if (before !== wanted) {
    const subnets = share.subnets.flatMap((subnet) => ['--subnet', subnet])
    await podman(
      'network',
      'create',
      ...subnets,
      '--opt',
      `mtu=${share.mtuBytes}`,
      '--label',
      `${LABEL}=true`,
      PODMAN_NETWORK,
    )
    changes.push(`created the Podman network ${PODMAN_NETWORK} with ${wanted}`)
  }
  await run(['nft', '-f', '-'], { input: rules })
  const isPersistent = await isDaemonService()
  if (isPersistent) changes.push(...(await installPodmanUnit(host)))
  return { share, changes, isPersistent }
}

/** Resolves with a change for each table that the kernel had lost. */
async function restoreRules(rules: string): Promise<string[]> {
  const faults = await findLostTables(rules)
  if (faults.length > 0) await run(['nft', '-f', '-'], { input: rules })
  return faults.map((fault) => `loaded the rules again: ${fault}`)
}

/** Returns whether the network was set up for this node. Asks no program: a call of Podman creates its directories. */
export function hasPodmanNetwork(stateDirectory: string): boolean {
  return existsSync(containerRulesFile(stateDirectory))
}

/** Resolves with the changes. @throws FlanneletteError `device-busy` before any change */
export async function removePodmanNetwork(stateDirectory: string): Promise<string[]> {
  if (!hasPodmanNetwork(stateDirectory)) return []
  const changes = (await hasOwnNetwork()) ? [await removeNetwork('cannot be removed')] : []
  changes.push(...(await removePodmanUnit()))
  await removeRules()
  rmSync(containerRulesFile(stateDirectory))
  // The daemon restores the rules for as long as the file exists.
  await removeRules()
  return [...changes, `removed ${containerRulesFile(stateDirectory)} and its rules`]
}

async function removeRules(): Promise<void> {
  if (isInstalled('nft')) await run(['nft', '-f', '-'], { input: NO_PODMAN_RULES })
}

/** Stopped containers count: they could not start again. @throws FlanneletteError `device-busy` */
export async function refusePodmanContainers(predicate: string): Promise<void> {
  if (!(await hasOwnNetwork())) return
  const listed = await podman('ps', '--all', '--filter', `network=${PODMAN_NETWORK}`, '--format', '{{.Names}}')
  const names = listed.split('\n').filter(Boolean)
  if (names.length === 0) return
  const message = `the Podman network ${PODMAN_NETWORK} ${predicate}; containers use it: ${sanitize(names.join(', '), 200)}`
  const remedy = `remove them, or run "podman network disconnect ${PODMAN_NETWORK} NAME" for each; then repeat the command`
  throw new FlanneletteError('device-busy', message, { remedy })
}

async function removeNetwork(predicate: string): Promise<string> {
  await refusePodmanContainers(predicate)
  await podman('network', 'rm', PODMAN_NETWORK)
  return `removed the Podman network ${PODMAN_NETWORK}`
}

async function hasOwnNetwork(): Promise<boolean> {
  const network = isInstalled('podman') ? await inspectNetwork() : null
  return network !== null && isOwn(network)
}

function isOwn({ labels }: InspectedNetwork): boolean {
  return labels?.[LABEL] !== undefined
}

async function inspectNetwork(): Promise<InspectedNetwork | null> {
  const argv = ['podman', 'network', 'exists', PODMAN_NETWORK]
  const result = await attempt(argv, PODMAN_LIMIT)
  // podman-network-exists(1): 1 stands for a missing network, 125 for a failure.
  if (result.exitCode === 1) return null
  if (result.exitCode !== 0) throw commandFailure(argv, result)
  return JSON.parse(await podman('network', 'inspect', PODMAN_NETWORK))[0]
}

function describeNetwork({ subnets = [], options }: InspectedNetwork): string {
  return describeShare(
    subnets.map(({ subnet }) => subnet),
    Number(options?.mtu),
  )
}

function describeShare(subnets: readonly string[], mtuBytes: number): string {
  return `${subnets.join(', ')} and the MTU ${mtuBytes}`
}

function podman(...args: string[]): Promise<string> {
  return run(['podman', ...args], PODMAN_LIMIT)
}
