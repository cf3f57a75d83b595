// Makes the agent of a node from the flags: the only place that names concrete dataplanes.

import { formatAddress } from '../../dataplane/index.ts'
import { ChangeSignal } from '../base/change-signal.ts'
import { type Clock, systemClock } from '../base/clock.ts'
import { type ClosableLog, silentLog } from '../base/log.ts'
import { SharedDescriptors } from '../base/shared-descriptors.ts'
import { withoutFlagVariables } from '../config/flag-values.ts'
import type { RunOptions } from '../config/options.ts'
import { keyFileOf } from '../config/wireguard-options.ts'
import { answersPing } from '../host/address-in-use.ts'
import { readLink } from '../host/ip.ts'
import { isOurTunnelRoute, isRoute, isRouting, sharedMonitor } from '../host/route-monitor.ts'
import { interfaceWith } from '../host/underlay/own-address.ts'
import { selectUnderlay } from '../host/underlay/select.ts'
import type { LeaseStore } from '../model/lease/lease-store.ts'
import { readSetupRole } from '../model/state/setup-record.ts'
import type { StateDirectory } from '../model/state/state-directory.ts'
import type { LeaseStanding } from './backend/backend.ts'
import { ExtensionJournal } from './backend/extension/journal.ts'
import { KernelVtep } from './backend/kernel/kernel-vtep.ts'
import { type BackendHost, KERNEL_PROBES, openBackend, reportUnopened } from './backend/open-backend.ts'
import type { RouteTools } from './backend/routes/peer-routes.ts'
import { routeTable } from './backend/routes/route-table.ts'
import { fittedToHost } from './backend/userspace/host-settings.ts'
import { UserspaceBackend } from './backend/userspace/userspace.ts'
import { AccessControl } from './node/access/access-control.ts'
import { refuseOutsideClients } from './node/access/outside-clients.ts'
import { commandsRefused } from './node/config-consent.ts'
import { HostIntegration } from './node/host-integration.ts'
import type { InheritedNode } from './node/inherited-node.ts'
import { NodeAgent } from './node/node-agent.ts'
import { resourcesOf } from './node/node-plan.ts'
import { leaseStanding } from './node/node-report.ts'
import { ResumeCheck } from './node/resume.ts'
import { Liveness } from './observe/liveness.ts'
import type { OwnInstance } from './own-instance.ts'
import { checkFirewallChange } from './rollout/firewall-check.ts'
import type { Rollout } from './rollout/rollout.ts'
import type { MeteredStore } from './store/metered-store.ts'
import type { SupervisorLink } from './supervisor/link.ts'

/** What a process has before it opens its store. */
export interface ProcessContext {
  readonly options: RunOptions
  readonly clock: Clock
  readonly log: ClosableLog
  readonly liveness: Liveness
  /** Signals the log's events, and the changes of the node's report that are not logged. */
  readonly changes: ChangeSignal
  /** `null` without `--supervise`. */
  readonly supervisor: SupervisorLink | null
}

/** What the parts of a daemon share. */
export interface Context extends ProcessContext {
  readonly store: MeteredStore
  /** Starts a watch over the host's links, addresses, routes, rules and settings of forwarding. */
  readonly watchHost: ReturnType<typeof sharedMonitor>
  readonly state: StateDirectory
  readonly instance: OwnInstance
  readonly descriptors: SharedDescriptors
  readonly inherited: InheritedNode | undefined
  readonly rollout: Rollout
}

export function createAgent(context: Context): NodeAgent {
  const { options, clock, log, store, state, instance, inherited, rollout, changes, watchHost: watch } = context
  const resume = new ResumeCheck({ clock, monotonicMs: () => performance.now(), validate: () => agent.wake() })
  const routes = { log, clock, table: routeTable(), watch }
  const host = backendHost(context, routes, {
    onStall: (stallMs) => resume.mayResume(stallMs),
    standing: () => leaseStanding(agent.report()),
    knownNodes: () => ({ own: agent.report().lease?.lease ?? null, hostNames: store.hostNames }),
  })
  const hostWork: HostIntegration = new HostIntegration({
    ...options,
    clock,
    log,
    instance,
    changes,
    // These checks learn of a change of peers from the report, if it concerns them.
    watch: (kick) => watch(kick, (line) => isRouting(line) && !isOurTunnelRoute(line)),
    watchLinks: (kick) => watch(kick, (line) => !isRoute(line)),
    report: () => agent.report(),
  })
  const agent: NodeAgent = new NodeAgent({
    store,
    openBackend: (config) => openBackend(config, host),
    unopenedBackend: reportUnopened(host),
    state,
    inherited,
    rollout,
    checkFirewallChange: (change) => checkFirewallChange(change, options),
    hostWork,
    access: new AccessControl({
      ...options,
      clock,
      log,
      instance,
      changes,
      watchHost: watch,
      restoreMasquerading: () => hostWork.restoreRules(),
      report: () => agent.report(),
    }),
    checkClients: (plan, dataplane) =>
      refuseOutsideClients(plan, {
        options,
        store,
        clock,
        log,
        hasKernelTunnel: dataplane === 'kernel',
      }),
    claimResources: (plan, backend) => instance.claimResources(resourcesOf(plan, backend)),
    ipMasq: options.ipMasq,
    allowsExtension: options.allowsExtension,
    clock,
    log,
    changes,
    random: Math.random,
    selectUnderlay: (request) => selectUnderlay(options, request),
    underlayWatch: {
      watch: (kick) => watch(kick, (line) => !isRoute(line)),
      readLink,
      setupRole: readSetupRole(options.stateDirectory),
    },
    hasAddress: (address) => interfaceWith(address) !== undefined,
    answersPing,
    claimIdentity: (publicIp) => instance.claimIdentity({ publicIp: formatAddress(publicIp), store: store.name }),
    publicAddresses: [options.publicIp, options.publicIpv6].filter((address) => address !== undefined),
    tunnelFlags: options.tunnelFlags,
    udpFlags: options.udpFlags,
    subnetFile: options.subnetFile,
    ...(options.dockerOptsFile === undefined ? {} : { dockerOptsFile: options.dockerOptsFile }),
    resyncMs: options.iptablesResyncSeconds * 1000,
    renewMarginMs: options.renewMarginMinutes * 60_000,
  })
  return agent
}

interface BackendContext
  extends Pick<Context, 'options' | 'clock' | 'log' | 'descriptors' | 'inherited' | 'liveness' | 'changes'> {
  readonly store: Pick<LeaseStore, 'replacesFlannel'>
}

/** Returns a host on which a backend can be prepared beside a running daemon: it shares nothing, and logs nothing. */
export function hostForCheck(options: RunOptions, store: BackendContext['store']): BackendHost {
  const context = { options, store, clock: systemClock(), changes: new ChangeSignal() }
  const log = { ...silentLog, close: () => {} }
  const own = { log, descriptors: new SharedDescriptors(), liveness: new Liveness(), inherited: undefined }
  const routes = { log, clock: context.clock, table: routeTable(), watch: sharedMonitor([]) }
  return backendHost({ ...context, ...own }, routes, {
    onStall: async () => false,
    standing: () => ({ isCurrent: false, isOwnExpired: false, unusedSubnets: [] }),
    knownNodes: () => ({ own: null, hostNames: undefined }),
  })
}

/** What a backend asks of the agent, which is made after it. */
interface AgentLinks extends Pick<BackendHost, 'knownNodes'> {
  readonly onStall: (stallMs: number) => Promise<boolean>
  readonly standing: () => LeaseStanding
}

function backendHost(
  { options, clock, log, store, descriptors, inherited, liveness, changes }: BackendContext,
  routes: RouteTools,
  { onStall, standing, knownNodes }: AgentLinks,
): BackendHost {
  const { dataplane, udpChecksum, stateDirectory } = options
  const { replacesFlannel = false } = store
  const onChange = changes.notify
  return {
    log,
    dataplane,
    kernel: (why) => new KernelVtep({ log, clock, udpChecksum, why }),
    userspace: (why, devices = 1) => {
      const settings = fittedToHost(options.userspace, devices)
      return new UserspaceBackend({
        settings,
        tools: routes,
        descriptors,
        liveness,
        why,
        onStall,
        onChange,
        replacesFlannel,
        mayProbe: options.probesSilentPeers || options.peerKeepaliveSeconds > 0,
      })
    },
    isDataplaneSet: options.isDataplaneSet,
    ...KERNEL_PROBES,
    isTakeover: inherited !== undefined,
    routes,
    knownNodes,
    wireguard: () => {
      const { wireguard, subnetFile, stateDirectory } = options
      const keyFile = keyFileOf(subnetFile, wireguard.keyFile, process.env.WIREGUARD_KEY_FILE)
      return { ...wireguard, keyFile, stateDirectory }
    },
    cloud: () => {
      const resyncMs = options.cloudResyncSeconds * 1000
      return { log, clock, random: Math.random, environment: process.env, stateDirectory, resyncMs, standing, onChange }
    },
    extension: () => {
      // Every command passes here, also those of a persisted config.
      if (!options.allowsExtension) throw commandsRefused()
      const environment = withoutFlagVariables(process.env)
      return { log, environment, journal: new ExtensionJournal(stateDirectory, log) }
    },
  }
}
