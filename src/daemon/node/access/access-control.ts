// Keeps a node closed: its access rules, the unreachable route to the pod network, and the files from which a boot restores
// both. They stay when the daemon stops or fails, because its containers keep running.
import { formatPrefix, type Prefix } from '../../../../dataplane/index.ts'
import { delay } from '../../../base/clock.ts'
import { inOneLine, remedyIn } from '../../../base/errors.ts'
import type { IpFamily } from '../../../base/ip-family.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS, type Watch } from '../../../base/reconciler.ts'
import { systemFileText } from '../../../base/text-input.ts'
import type { NetworkConfig } from '../../../config/network-config.ts'
import type { RunOptions } from '../../../config/options.ts'
import { accessForms, ownAccessRules } from '../../../host/firewall/access/access-forms.ts'
import { HeldCopy } from '../../../host/firewall/access/held-copy.ts'
import { kernelFamilies } from '../../../host/firewall/rules.ts'
import { type Forms, TableWriter } from '../../../host/firewall/table-writer.ts'
import { type LinkInfo, showJson } from '../../../host/ip.ts'
import { liesWithin } from '../../../host/routes/network-overlap.ts'
import { syncUnreachableRoutes } from '../../../host/routes/unreachable-route.ts'
import { inUseBy } from '../../../model/instances/registry.ts'
import { forwardedPairs, readSetupRole } from '../../../model/state/setup-record.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { type LocalNode, leasedNetworks } from '../../backend/node.ts'
import { ConditionLog } from '../../condition-log.ts'
import type { OwnInstance } from '../../own-instance.ts'
import { hasBootRules, saveBootFiles } from '../../state/boot-files.ts'
import type { AccessWork } from '../agent-options.ts'
import type { PolicyRoutingOptions } from '../policy-routing.ts'
import { type AccessFacts, accessPolicy, addressesOfPeers, isClosedBackend } from './access-policy.ts'

type AccessFlag = 'ipMasq' | 'iptablesForwardRules' | 'iptablesResyncSeconds' | 'allowsTransit' | 'userspace'

export interface AccessOptions
  extends Pick<RunOptions, AccessFlag | 'stateDirectory'>,
    Omit<PolicyRoutingOptions, 'watch'> {
  readonly instance: Pick<OwnInstance, 'number' | 'others'>
  /** Starts a watch that calls `kick` for the lines of `ip monitor` that `concerns` selects. */
  readonly watchHost: (kick: () => void, concerns: (line: string) => boolean) => Watch
  /** Resolves when flannel's rules are in place again, or the reason is logged. */
  readonly restoreMasquerading: () => Promise<void>
}

/** Milliseconds. A kernel that has refused all rules is asked again only rarely, because the search starts many programs. */
const RETRY_MS = 60_000
/** Milliseconds for which a repair waits until flannel's rules are repaired. */
const MASQUERADING_WAIT_MS = 1000
/** Lines of `ip monitor` about the unreachable route, or about a bridge that gets or loses an address. */
const CHANGES = /^Deleted unreachable |^(Deleted )?\d+: \S+\s+inet6? (?!fe80:)/

export class AccessControl implements AccessWork {
  readonly #options: AccessOptions
  readonly #conditionLog: ConditionLog
  readonly #addressesOf = memoizeLast(addressesOfPeers)
  #writers: ReadonlyMap<IpFamily, TableWriter> = new Map()
  readonly #copies = new Map<IpFamily, HeldCopy>()
  #config: NetworkConfig | null = null
  #loop: Reconciler | null = null
  #watches: readonly Watch[] = []
  #links: readonly LinkInfo[] = []
  /** Time of the clock at which links and routes were last read; `null` if they may have changed since. */
  #hostReadMs: number | null = null
  #isSetUp = false
  #tracksConnections = false
  #expectsDirectPeers = false
  /** False until the rules of other programs and families were looked for. */
  #isSwept = false
  #isStopped = false
  #peerGeneration = 0
  /** The contents of the boot files, as JSON. */
  #saved = ''
  /** The last failure of each family whose rules could not be written, and the time of the clock of the next attempt. */
  readonly #failures = new Map<IpFamily, { readonly condition: Condition; readonly retryMs: number }>()

  constructor(options: AccessOptions) {
    this.#options = options
    this.#conditionLog = new ConditionLog(options.log)
  }

  async guard(config: NetworkConfig): Promise<void> {
    if (!isClosedBackend(config.backendType)) return
    const networks = [config.ipv4, config.ipv6].flatMap((range) => range?.network ?? [])
    await syncUnreachableRoutes(networks, () => false).catch((error: unknown) => {
      this.#options.log.debug('unreachable-route-postponed', inOneLine(error))
    })
  }

  async start(config: NetworkConfig): Promise<void> {
    if (this.#isStopped) return
    const { clock, instance, changes, report, watchHost, stateDirectory, iptablesResyncSeconds } = this.#options
    this.#config = config
    this.#isSetUp = readSetupRole(stateDirectory) !== null
    this.#writers = new Map(
      kernelFamilies().map((family) => [family, new TableWriter(ownAccessRules(family, instance.number))]),
    )
    const intervalMs = iptablesResyncSeconds * 1000
    const loop = new Reconciler({ clock, intervalMs, isAligned: true, check: () => this.#check() })
    this.#loop = loop
    const onPeers = () => {
      if (report().peers.generation !== this.#peerGeneration) loop.kick()
    }
    const onHost = () => {
      this.#hostReadMs = null
      loop.kick()
    }
    this.#watches = [watchHost(onHost, (line) => CHANGES.test(line)), ...(changes ? [changes.watch(onPeers)] : [])]
    void this.#watchFlushes(loop)
    // A first start need not wait for that search, which starts many programs.
    const isFirstStart = !hasBootRules(stateDirectory)
    this.#isSwept = isFirstStart
    await loop.run()
    if (isFirstStart) this.#isSwept = false
  }

  expectDirectPeers(isExpected: boolean): void {
    if (isExpected === this.#expectsDirectPeers) return
    this.#expectsDirectPeers = isExpected
    this.#loop?.kick()
  }

  async stop(mode: 'keep' | 'remove'): Promise<void> {
    this.#isStopped = true
    for (const watch of this.#watches) watch.stop()
    await this.#loop?.stop()
    for (const copy of this.#copies.values()) copy.release()
    if (mode === 'keep') return
    saveBootFiles(this.#options.stateDirectory, [], [])
    if (this.#loop === null) return // the removal of all stale entries includes rules and route
    await this.#syncRoutes([])
    for (const writer of this.#writers.values()) {
      writer.forget()
      await writer.removeUnused()
    }
  }

  /** Also restores what a failed successor with another config has written. */
  resync(): void {
    this.#hostReadMs = null
    this.#isSwept = false
    this.#saved = ''
    this.#failures.clear()
    this.#loop?.kick()
  }

  conditions(): readonly Condition[] {
    return this.#conditionLog.conditions
  }

  /** Without koffi or nf_tables, only the interval causes checks. */
  async #watchFlushes(loop: Reconciler): Promise<void> {
    try {
      const { watchDeletedTables } = await import('../../../host/firewall/nft-events.native.ts')
      if (this.#isStopped) return
      const onDeleted = () => {
        void this.#options.restoreMasquerading()
        loop.kick()
      }
      this.#watches = [...this.#watches, watchDeletedTables(onDeleted)]
    } catch (error) {
      this.#options.log.debug('flushes-unwatched', inOneLine(error))
    }
  }

  /**
   * A connection that was opened without any rules is not tracked. If its pod sent the next packet before masquerading is back,
   * the packets of the stranger would count as replies. So the access rules wait for this.
   */
  #restoreMasquerading(): Promise<void> {
    const { clock, restoreMasquerading } = this.#options
    const done = new AbortController()
    void restoreMasquerading().finally(() => done.abort())
    return delay(clock, MASQUERADING_WAIT_MS, done.signal)
  }

  async #check(): Promise<CheckResult> {
    const { node, peers, backend } = this.#options.report()
    if (node === null) return 'in-sync'
    this.#peerGeneration = peers.generation
    const networks = isClosedBackend(node.backend) ? leasedNetworks(node).map(({ network }) => network) : []
    const problems = await this.#followHost(networks)
    const facts = this.#factsOf(node, {
      peers: peers.generation === 0 ? null : this.#addressesOf(peers.peers),
      checksTunnel: backend.dataplane === 'kernel' && this.#options.userspace.sourceCheck !== 'off',
    })
    await Promise.all([...this.#writers].map(([family, writer]) => this.#syncRules(family, writer, facts)))
    this.#isSwept = true
    await this.#saveForBoot(networks, facts).catch((error: unknown) => {
      problems.push(condition('check-failed', 'the access rules for the next boot', { cause: inOneLine(error) }))
    })
    this.#conditionLog.replace([...problems, ...[...this.#failures.values()].map((failure) => failure.condition)])
    return 'in-sync'
  }

  /** Reads the links and restores the routes, if a watch has reported a change. Resolves with the failures. */
  async #followHost(networks: readonly Prefix[]): Promise<Condition[]> {
    const nowMs = this.#options.clock.bootMs()
    if (this.#hostReadMs !== null && nowMs < this.#hostReadMs + SAFETY_CHECK_MS) return []
    this.#hostReadMs = nowMs
    try {
      const [links] = await Promise.all([showJson<LinkInfo>('ip', ['address', 'show']), this.#syncRoutes(networks)])
      this.#links = links
      return []
    } catch (error) {
      this.#hostReadMs = null
      const subject = `the unreachable route to ${networks.map(formatPrefix).join(' and ') || 'the pod network'}`
      return [condition('check-failed', subject, { cause: inOneLine(error) })]
    }
  }

  async #syncRoutes(networks: readonly Prefix[]): Promise<void> {
    const inUse = inUseBy(await this.#options.instance.others())
    await syncUnreachableRoutes(networks, (dst) => inUse !== null && !liesWithin(inUse.networks, dst))
  }

  #factsOf(node: LocalNode, ofPeers: Pick<AccessFacts, 'peers' | 'checksTunnel'>): AccessFacts {
    const { allowsTransit, ipMasq } = this.#options
    // An empty table does not show that tracking is off, so the rules keep using it.
    this.#tracksConnections ||= ipMasq || Number(systemFileText('/proc/sys/net/netfilter/nf_conntrack_count')) > 0
    const pairs = new Map(
      leasedNetworks(node).map(({ family }) => [family, this.#isSetUp ? forwardedPairs(family) : null]),
    )
    return {
      ...ofPeers,
      node,
      expectsDirectPeers: this.#expectsDirectPeers,
      allowFrom: this.#config?.allowFrom ?? [],
      allowsTransit,
      isSetUp: this.#isSetUp,
      links: this.#links,
      forwardedPairs: (family) => pairs.get(family) ?? null,
    }
  }

  /** Returns `null` if the family needs no rules. */
  #wanted(family: IpFamily, facts: AccessFacts, mayTrackConnections: boolean): Forms | null {
    const policy = accessPolicy(family, facts)
    const isNeeded = this.#options.iptablesForwardRules && (policy.pods ?? policy.tunnel ?? policy.routing) !== null
    return isNeeded ? accessForms(policy, this.#options.instance.number, mayTrackConnections) : null
  }

  async #syncRules(family: IpFamily, writer: TableWriter, facts: AccessFacts): Promise<void> {
    const { clock, log } = this.#options
    if (clock.bootMs() < (this.#failures.get(family)?.retryMs ?? 0)) return
    const wanted = this.#wanted(family, facts, this.#tracksConnections)
    try {
      const wasInUse = wanted === null && writer.program !== null
      if (wanted === null) writer.forget()
      const result = wanted && (await writer.sync(wanted, () => this.#restoreMasquerading()))
      if (result === 'repaired') {
        log.warn('firewall-repaired', `another process changed the access rules for ${family}; restored`)
      }
      await this.#followWithCopy(family, writer, result !== 'unchanged')
      if (wasInUse || !this.#isSwept) await writer.removeUnused()
      this.#failures.delete(family)
    } catch (error) {
      const remedy = remedyIn(error)
      const missing = condition('access-rules-missing', family, { cause: (error as Error).message, remedy })
      this.#failures.set(family, { condition: missing, retryMs: writer.program ? 0 : clock.bootMs() + RETRY_MS })
    }
  }

  async #followWithCopy(family: IpFamily, { program }: TableWriter, hasChanged: boolean): Promise<void> {
    const { instance, log } = this.#options
    const copy = this.#copies.get(family) ?? new HeldCopy(ownAccessRules(family, instance.number).table)
    this.#copies.set(family, copy)
    if (program !== 'nft') return copy.release()
    await copy.follow(hasChanged).catch((error: unknown) => log.debug('access-rules-unheld', inOneLine(error)))
  }

  /** These rules name no peers, which are only reached once the daemon runs. */
  async #saveForBoot(networks: readonly Prefix[], facts: AccessFacts): Promise<void> {
    const { stateDirectory, ipMasq } = this.#options
    const commands = [...this.#writers].map(([family, writer]) => {
      const wanted = this.#wanted(family, { ...facts, peers: null, isBeforeStart: true }, ipMasq)
      return wanted === null ? null : writer.creation(wanted)
    })
    const written = (await Promise.all(commands)).filter((command) => command !== null)
    const saved = JSON.stringify([networks.map(formatPrefix), written])
    if (saved !== this.#saved) saveBootFiles(stateDirectory, networks, written)
    this.#saved = saved
  }
}
