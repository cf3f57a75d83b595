// What must be true of a host before it becomes a node: no other node is or was there, the ports are free, and doctor's
// checks of a start pass. Changes nothing.

import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer } from 'node:net'
import { formatPrefix } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { type Command, FIRST_HOST, type Remedy, remedyText, sh, step, steps } from '../../base/remedy.ts'
import { checkNetworkConfig } from '../../config/check-network-config.ts'
import { DEFAULT_ENVIRONMENT_FILE } from '../../config/flag-table.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import type { RunOptions } from '../../config/options.ts'
import { checkStart } from '../../daemon/check-start.ts'
import { openStore } from '../../daemon/daemon.ts'
import { planCleanup } from '../../daemon/node/cleanup.ts'
import { readStartFacts } from '../../daemon/preflight.ts'
import { DEFAULT_CNI_DIRECTORY } from '../../host/cni-config.ts'
import { foreignRangeRemedy } from '../../host/foreign-bridges.ts'
import { findFlanneld } from '../../host/ownership.ts'
import { instanceOf } from '../../model/instances/registry.ts'
import { examine } from '../../tools/doctor/checks/all.ts'
import type { Facts } from '../../tools/doctor/facts.ts'
import { gatherFacts } from '../../tools/doctor/gather.ts'
import { onceForwarding } from '../changes/forwarding.ts'
import { setupError } from '../changes/record.ts'
import { editConfig, keysOverIpv4, parseAssignments } from '../config/edit-config.ts'
import { storePorts } from '../etcd/layout.ts'
import { NODE_SERVICE, type ServiceManager } from '../services/service.ts'
import { findOverlap, readUsedPrefixes } from './pod-network.ts'

const MIGRATE = 'To replace flanneld and keep its network, see docs/migrating-from-flannel.md.'

/** `leave` removes everything of a node, so it could not restore an earlier one. @throws FlanneletteError */
export async function refuseOtherNode(
  options: RunOptions,
  services: Pick<ServiceManager, 'label' | 'isEnabled' | 'isRunning'>,
): Promise<void> {
  const { stateDirectory, subnetFile } = options
  const flanneld = findFlanneld()
  if (flanneld !== null) throw setupError(`flanneld runs on this host (pid ${flanneld})`, MIGRATE)
  if (await services.isEnabled('flanneld')) throw setupError('flanneld.service is enabled on this host', MIGRATE)
  const cleanUp = sh`flannelette cleanup --state`
  const removeIt = step('Then remove its devices, routes, rules and state.', cleanUp)
  if ((await services.isEnabled(NODE_SERVICE)) || (await services.isRunning(NODE_SERVICE))) {
    const remedy = steps(
      step('If you no longer need that node, stop it.', sh`systemctl disable --now ${NODE_SERVICE}`),
      removeIt,
    )
    throw setupError(`${NODE_SERVICE}.service is in use on this host, and neither init nor join has set it up`, remedy)
  }
  const daemon = await instanceOf(stateDirectory)
  if (daemon !== undefined) {
    throw setupError(
      `a daemon runs on this host (pid ${daemon.pid})`,
      steps('If you no longer need that node, stop its daemon.', removeIt),
    )
  }
  const plan = await planCleanup({ stateDirectory, subnetFile, state: true })
  if (plan.steps.some(({ kind }) => kind !== 'directory'))
    throw setupError('this host has been a node before', step('Remove what the old node has left behind.', cleanUp))
  if (existsSync(subnetFile)) {
    throw setupError(`${subnetFile} belongs to another node`, `Remove the file if that node no longer runs. ${MIGRATE}`)
  }
}

/**
 * @param isNewStore true if the operator can still choose the ports
 * @throws FlanneletteError `port-busy`
 */
export async function refuseBusyPorts(ports: readonly number[], isNewStore = false): Promise<void> {
  for (const port of ports) {
    const server = createServer().listen(port)
    try {
      await once(server, 'listening')
      await once(server.close(), 'close')
    } catch (cause) {
      const message = `the store cannot listen on TCP port ${port} (${(cause as NodeJS.ErrnoException).code})`
      const findHolder = step('Find the program that uses the port.', sh`ss -ltnp sport = ${`:${port}`}`)
      const remedy = steps(
        findHolder,
        isNewStore && 'Or choose another port with --store-port. The store also takes the next two.',
      )
      throw new FlanneletteError('port-busy', message, { remedy, cause })
    }
  }
}

interface HostCheck {
  readonly options: RunOptions
  /** The network config, which the store need not have yet. */
  readonly rawConfig: string
  /** True if a store that runs has that config, so that `network set` can change it. */
  readonly isStored: boolean
  /** The port of the store for clients; `null` if this host runs no member. */
  readonly storePort: number | null
  /** Checks of doctor whose errors count as warnings. */
  readonly ignored: readonly string[]
  /** True if the command adds rules to the firewall, and checks it afterwards. */
  readonly opensFirewall: boolean
  readonly warn: (sentence: Remedy) => void
}

/**
 * Evaluates the host as it will be with forwarding on. Resolves with the remedies that it has printed.
 * @throws FlanneletteError `setup-failed` for the first error
 */
export async function checkHost({
  options,
  rawConfig,
  isStored,
  storePort,
  ignored,
  opensFirewall,
  warn,
}: HostCheck): Promise<Set<string>> {
  const start = await readStartFacts({ options, origin: 'these options', rawConfig }, null)
  const [blocker] = start.obstacles
  if (blocker !== undefined) {
    const change = isStored && start.underlay === null ? await changeToIpv4(options, rawConfig) : null
    const alternative =
      change !== null && step('Or let the IPv4 tunnel carry both address families.', change, FIRST_HOST)
    throw setupError(blocker.message, steps(blocker.remedy, alternative))
  }
  const facts = await gatherFacts({
    stateDirectory: options.stateDirectory,
    subnetFile: options.subnetFile,
    cniDirectory: DEFAULT_CNI_DIRECTORY,
    askEveryPeer: false,
    preflight: true,
    storePorts: storePort === null ? undefined : storePorts(storePort),
    optionsFile: DEFAULT_ENVIRONMENT_FILE,
    readNextStart: async () => start,
  })
  const hostFlows = opensFirewall ? withoutRules(facts.hostFlows) : facts.hostFlows
  const findings = examine({ ...facts, hostFlows, settings: onceForwarding(facts.settings) }, { preflight: true })
  const fatal = findings.find(({ severity, check }) => severity === 'error' && !ignored.includes(check))
  const problems = findings.filter(({ severity }) => severity === 'error' || severity === 'warning')
  for (const finding of problems) {
    if (finding !== fatal) warn(steps(finding.message, finding.remedy))
  }
  if (fatal !== undefined) {
    warn(`the check ${fatal.check} has failed. To continue anyway, add --ignore-check ${fatal.check}.`)
    throw setupError(fatal.message, fatal.remedy ?? '')
  }
  const network = parseNetworkConfig(rawConfig).ipv4?.network
  const overlap = network === undefined ? undefined : findOverlap(network, await readUsedPrefixes())
  if (network !== undefined && overlap !== undefined) {
    const message = `the pod network ${formatPrefix(network)} overlaps ${overlap.user}, so some addresses in the overlap will be unreachable`
    warn(steps(message, foreignRangeRemedy(overlap.device ?? '') ?? ''))
  }
  return new Set(problems.map(({ remedy }) => remedyText(remedy)))
}

function withoutRules(flows: Facts['hostFlows']): Facts['hostFlows'] {
  if (!flows.readable) return flows
  return { ...flows, value: { ...flows.value, ruleset: { ...flows.value.ruleset, chains: [] } } }
}

/** Resolves with the command after which the network needs no IPv6 address of this host; `null` unless that admits the host. */
async function changeToIpv4(options: RunOptions, rawConfig: string): Promise<Command | null> {
  if (checkNetworkConfig(rawConfig).derived === null) return null
  const { backendType, ipv6 } = parseNetworkConfig(rawConfig)
  const keys = ipv6 === null ? null : keysOverIpv4(backendType)
  if (keys === null) return null
  const words = Object.entries(keys).map(([name, value]) => `Backend.${name}=${value}`)
  const changed = editConfig(rawConfig, parseAssignments(words))
  // Another blocker remains if this check fails too, and the caller reports that.
  return checkStart(changed, { options, openStore, isChange: false }).then(
    () => sh`flannelette network set ${words}`,
    () => null,
  )
}
