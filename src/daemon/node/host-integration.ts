// The firewall rules and the blackhole route of a node: written once the lease is known, and checked every few seconds, since
// other processes flush rules that they did not write. The checks of what the daemon leaves alone on its host start here too.

import { formatPrefix } from '../../../dataplane/index.ts'
import { inOneLine, remedyIn, withRemedy } from '../../base/errors.ts'
import { type CheckResult, Reconciler, type Watch } from '../../base/reconciler.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { shellCommand } from '../../base/shell-command.ts'
import type { RunOptions } from '../../config/options.ts'
import type { ReadSetting } from '../../host/faults/forwarding.ts'
import { ContainerRules } from '../../host/firewall/container-rules.ts'
import { FirewallRules, usableMode } from '../../host/firewall/firewall-rules.ts'
import type { FamilyNetworks, FirewallMode } from '../../host/firewall/rules.ts'
import { readBoundedRuleset } from '../../host/firewall/verdict/read-ruleset.ts'
import { syncBlackholeRoutes } from '../../host/routes/blackhole-route.ts'
import { liesWithin } from '../../host/routes/network-overlap.ts'
import {
  findStaleEntries,
  type InUse,
  removeStaleDevices,
  removeStaleRoutes,
  runRemoval,
} from '../../host/stale-entries.ts'
import { inUseBy } from '../../model/instances/registry.ts'
import { readSetupRole } from '../../model/state/setup-record.ts'
import { type Condition, condition } from '../../model/status/conditions.ts'
import { type LocalNode, leasedNetworks, localNetworks } from '../backend/node.ts'
import { ConditionLog } from '../condition-log.ts'
import type { OwnInstance } from '../own-instance.ts'
import type { HostWork } from './agent-options.ts'
import { bridgeNetfilterProblem, droppingRules } from './host-problems.ts'
import { BridgeWatch } from './pods/bridge-watch.ts'
import { ForwardPolicyCheck, readPodFlows } from './pods/forward-policy.ts'
import { ForwardingCheck } from './pods/forwarding-check.ts'
import { type PolicyRoutingOptions, PolicyRoutingWatch } from './policy-routing.ts'
import { UnderlayGuard } from './underlay-guard.ts'

type RuleFlag = 'ipMasq' | 'ipMasqExclude' | 'ipMasqFullyRandom' | 'iptablesForwardRules' | 'iptablesResyncSeconds'

export interface HostIntegrationOptions extends Pick<RunOptions, RuleFlag | 'blackholeRoute'>, PolicyRoutingOptions {
  /** Holds the rules of containers. Default: none are kept. */
  readonly stateDirectory?: string
  /** This daemon in the registry of the host's daemons. */
  readonly instance: Pick<OwnInstance, 'number' | 'others' | 'isRegistered'>
  /** Starts a watch that calls `kick` when a link or an address has changed. Default: only the interval causes checks. */
  readonly watchLinks?: (kick: () => void) => Watch
  /** Default: the files of /proc/sys. */
  readonly readSetting?: ReadSetting
}

/** What the start creates. */
interface Running {
  readonly rules: FirewallRules
  readonly loop: Reconciler
  /** Removes what other starts have left. */
  readonly sweep: () => Promise<void>
  readonly policyRouting: PolicyRoutingWatch
  readonly bridgeWatch: BridgeWatch
  readonly forwarding: ForwardingCheck
  /** `null` unless the node writes forward rules with nft. */
  readonly forwardPolicy: ForwardPolicyCheck | null
  readonly guard: UnderlayGuard
}

export class HostIntegration implements HostWork {
  readonly #options: HostIntegrationOptions
  #running: Running | null = null
  #networks: readonly FamilyNetworks[] = []
  #isStopped = false
  /** A requested check that has not begun. */
  #restoring: Promise<void> | null = null
  /** True once all rules were in place. A difference after that is the work of another process. */
  #wasComplete = false
  /** No blackhole route of an earlier start is left. */
  #areRoutesClean = false
  readonly #conditionLog: ConditionLog
  readonly #containerRules: ContainerRules | null

  constructor(options: HostIntegrationOptions) {
    this.#options = options
    this.#conditionLog = new ConditionLog(options.log)
    this.#containerRules = options.stateDirectory === undefined ? null : new ContainerRules(options.stateDirectory)
  }

  /** Resolves once rules and route are in place, or the reason is logged; later checks try again. */
  async start(node: LocalNode, configured: FirewallMode): Promise<void> {
    const { ipMasq, ipMasqExclude, ipMasqFullyRandom, iptablesForwardRules, log, instance } = this.#options
    const { blackholeRoute, iptablesResyncSeconds, clock } = this.#options
    const networks = leasedNetworks(node)
    this.#networks = networks
    const mode = usableMode(configured)
    if (mode !== configured) log.info('firewall-mode', 'iptables is missing; writing firewall rules with nft')
    if (mode === 'iptables') {
      const missing = bridgeNetfilterProblem(networks.map(({ family }) => family))
      if (missing !== null) log.warn('bridge-netfilter-missing', withRemedy(missing.message, missing.remedy))
    }
    const rules = new FirewallRules({
      mode,
      networks,
      masquerade: ipMasq,
      // flannel's rules exempt only packets of the node's own pods, and would masquerade those that a hub forwards.
      unmasqueraded: node.hasHub ? [...networks.map(({ network }) => network), ...ipMasqExclude] : ipMasqExclude,
      forward: iptablesForwardRules,
      randomFully: ipMasqFullyRandom,
      instance: instance.number,
    })
    if (this.#isStopped) return
    const queue = new SerialQueue()
    const intervalMs = rules.isWanted || blackholeRoute ? iptablesResyncSeconds * 1000 : Number.POSITIVE_INFINITY
    const devices = node.tunnels.map(({ deviceName }) => deviceName)
    const running: Running = {
      rules,
      loop: new Reconciler({ clock, queue, intervalMs, isAligned: true, check: () => this.#check(running) }),
      sweep: () => queue.run(() => this.#removeStale(rules, devices)),
      policyRouting: new PolicyRoutingWatch(this.#options),
      bridgeWatch: this.#watchBridges(node),
      forwarding: new ForwardingCheck(node, this.#options.readSetting),
      forwardPolicy: mode === 'nftables' && iptablesForwardRules ? new ForwardPolicyCheck(node, clock) : null,
      guard: new UnderlayGuard(this.#options, instance.number),
    }
    this.#running = running
    // The sweep follows the first check in the queue, so waiting for it waits for both.
    void running.loop.run()
    await Promise.all([running.sweep(), running.policyRouting.run(), running.bridgeWatch.run(), running.guard.run()])
  }

  /** The forward rules have no effect on earlier rules, nor on other base chains. */
  async warnOfDrops(node: LocalNode): Promise<void> {
    const { log, stateDirectory, iptablesForwardRules } = this.#options
    if (!iptablesForwardRules) return
    const ruleset = await readBoundedRuleset()
    const flows = await readPodFlows(node)
    if (this.#isStopped) return
    // A node of `init` or `join` has no pods without a bridge.
    const isSetUp = stateDirectory !== undefined && readSetupRole(stateDirectory) !== null
    const needed = flows.filter(({ isBridgeAssumed }) => !(isSetUp && isBridgeAssumed))
    for (const warning of droppingRules(needed, ruleset)) log.warn('forward-policy-drop', warning)
  }

  /**
   * `remove` removes rules and route; before a start, those of earlier starts.
   * @throws FlanneletteError `host-command`, `not-permitted`
   */
  async stop(mode: 'keep' | 'remove'): Promise<void> {
    this.#isStopped = true
    if (this.#running !== null) {
      const { rules, loop, policyRouting, bridgeWatch, guard } = this.#running
      await Promise.all([loop.stop(), policyRouting.stop(), bridgeWatch.stop(), guard.stop()])
      if (mode === 'remove')
        await Promise.all([rules.remove(), guard.remove(), syncBlackholeRoutes([], (dst) => this.#isOwn(dst))])
      return
    }
    if (mode === 'keep') return
    const inUse = await this.#usedByOtherDaemons()
    if (inUse === null) return // another daemon may use entries that look stale
    const { commands } = await findStaleEntries({}, inUse)
    for (const command of commands) await runRemoval(command)
  }

  /** Also removes the rules and the route that a failed successor with other flags has written. */
  resync(): void {
    this.#areRoutesClean = false
    if (this.#running === null) return
    const { sweep, loop, policyRouting, bridgeWatch, guard } = this.#running
    void sweep()
    loop.kick()
    void policyRouting.run()
    void bridgeWatch.run()
    void guard.run()
  }

  /** Resolves after a check of the rules that has not begun before this call. Calls that wait for the same check share it. */
  restoreRules(): Promise<void> {
    const running = this.#running
    if (running === null) return Promise.resolve()
    this.#restoring ??= running.loop.run()
    return this.#restoring
  }

  conditions(): readonly Condition[] {
    if (this.#running === null) return []
    const { forwarding, bridgeWatch, policyRouting, guard } = this.#running
    return [
      ...forwarding.conditions(bridgeWatch.bridges),
      ...bridgeWatch.conditions,
      ...this.#conditionLog.conditions,
      ...policyRouting.conditions,
      ...guard.conditions,
    ]
  }

  #watchBridges(node: LocalNode): BridgeWatch {
    const { clock, log, instance, watchLinks: watch = () => ({ stop: () => {} }) } = this.#options
    const foreignNetworks = async () => {
      const known = (await instance.others()).filter(({ resources }) => resources !== null)
      return inUseBy(known)?.networks ?? []
    }
    return new BridgeWatch({ clock, log, watch, subnets: localNetworks(node), foreignNetworks })
  }

  async #check({ rules, forwardPolicy, bridgeWatch }: Running): Promise<CheckResult> {
    this.#restoring = null
    this.#conditionLog.replace([
      ...(await this.#checkRules(rules)),
      ...(await this.#checkContainerRules()),
      ...(await this.#checkRoutes()),
      ...((await forwardPolicy?.check(bridgeWatch.bridges)) ?? []),
    ])
    return 'in-sync'
  }

  /** Resolves with the rules that are missing. Most hosts forward even without forward rules. */
  async #checkRules(rules: FirewallRules): Promise<readonly Condition[]> {
    const { log } = this.#options
    const { repaired, failures } = await rules.sync()
    if (repaired.length > 0) {
      const faults = { faults: repaired.join('; ') }
      if (!this.#wasComplete) log.info('firewall-written', 'firewall rules were written', faults)
      else log.warn('firewall-repaired', 'another process changed firewall rules; restored', faults)
    }
    if (failures.length === 0) this.#wasComplete = true
    // A program has one condition, so that its log lines have one beginning and one end.
    const missing = new Map<string, Condition>()
    for (const { program, error, sets } of failures) {
      const data = { cause: error.message, remedy: remedyIn(error) }
      if (sets.includes('masquerade')) missing.set(program, condition('masquerade-missing', program, data))
      else if (!missing.has(program)) missing.set(program, condition('forward-rules-missing', program, data))
    }
    const { avoided, programs } = rules
    const lacks = avoided.map((feature) => condition('kernel-feature-missing', feature, { feature, programs }))
    return [...missing.values(), ...lacks]
  }

  async #checkContainerRules(): Promise<readonly Condition[]> {
    try {
      const faults = (await this.#containerRules?.sync()) ?? []
      if (faults.length > 0)
        this.#options.log.info('container-rules-written', 'restored the rules of containers', {
          faults: faults.join('; '),
        })
      return []
    } catch (error) {
      return [condition('check-failed', 'the rules of containers', { cause: inOneLine(error) })]
    }
  }

  async #checkRoutes(): Promise<readonly Condition[]> {
    const { log, blackholeRoute } = this.#options
    if (!blackholeRoute && this.#areRoutesClean) return []
    const wanted = blackholeRoute ? this.#networks.map(({ subnet }) => subnet) : []
    try {
      const inUse = this.#areRoutesClean ? null : await this.#usedByOtherDaemons()
      const isMine = (dst: string) => this.#isOwn(dst) || (inUse !== null && !liesWithin(inUse.networks, dst))
      const commands = await syncBlackholeRoutes(wanted, isMine)
      for (const command of commands)
        log.info('blackhole-route', `blackhole route: ${shellCommand('ip', ...command.split(' '))}`)
      this.#areRoutesClean = true
      return []
    } catch (error) {
      if (blackholeRoute) {
        const data = { cause: (error as Error).message, remedy: remedyIn(error) }
        return [condition('blackhole-route-missing', wanted.map(formatPrefix).join(' and '), data)]
      }
      log.warn('blackhole-route-failed', `cannot remove the blackhole route: ${inOneLine(error)}`)
      return []
    }
  }

  /** Resolves with `null` while another daemon of this host has not recorded what it uses. */
  async #usedByOtherDaemons(): Promise<InUse | null> {
    return inUseBy(await this.#options.instance.others())
  }

  #isOwn(dst: string): boolean {
    const networks = this.#networks.map(({ network }) => network)
    return liesWithin(networks, dst)
  }

  async #removeStaleRules(rules: FirewallRules, running: ReadonlySet<number>): Promise<void> {
    const { log } = this.#options
    const { commands, failures, unlisted } = await rules.removeStale(running)
    for (const { argv } of commands) {
      log.info('firewall-leftover-removed', `removed rules of an earlier start by ${shellCommand(...argv)}`)
    }
    for (const { error } of failures)
      log.warn('leftovers-kept', `cannot remove rules of an earlier start: ${inOneLine(error)}`)
    // A broken program that this node needs raises a condition; any other is no fault of the node.
    for (const { error } of unlisted) log.debug('leftovers-unlisted', inOneLine(error))
  }

  /** Removes rules of the other mode, and devices and routes that only earlier starts used. A failure is only logged. */
  async #removeStale(rules: FirewallRules, devices: readonly string[]): Promise<void> {
    const { log, instance } = this.#options
    if (this.#isStopped) return
    try {
      const others = await instance.others()
      const inUse = inUseBy(others)
      await this.#removeStaleRules(rules, new Set(others.map(({ number }) => number)))
      // Without a registry another daemon may run unnoticed.
      if (inUse === null || !instance.isRegistered) return
      for (const { name, lostRoutes } of await removeStaleDevices([...devices, ...inUse.devices])) {
        const level = lostRoutes === '' ? 'info' : 'warn'
        log[level]('device-leftover-removed', `removed ${name}, the device of an earlier start${lostRoutes}`)
      }
      const networks = [...this.#networks.map(({ network }) => network), ...inUse.networks]
      for (const subnet of await removeStaleRoutes(networks)) {
        log.info('route-leftover-removed', `removed the route to ${subnet} of an earlier start`)
      }
    } catch (error) {
      log.warn('leftovers-kept', `cannot remove rules, devices and routes of an earlier start: ${inOneLine(error)}`)
    }
  }
}
