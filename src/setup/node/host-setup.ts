// One run of `init` or `join`: the steps that both have, and the undoing of the run if it fails or is interrupted.

import { dirname } from 'node:path'
import { isDirectory } from '../../base/directories.ts'
import { type FlanneletteError, inOneLine, usageError } from '../../base/errors.ts'
import { silentLog } from '../../base/log.ts'
import { mainProgram } from '../../base/own-program.ts'
import { prefixed, remedyText, sh, step, steps } from '../../base/remedy.ts'
import { DEFAULT_ENVIRONMENT_FILE } from '../../config/flag-table.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import { hasSystemd } from '../../host/has-systemd.ts'
import { REGISTRY_DIRECTORY } from '../../model/instances/registry.ts'
import { findStatus } from '../../model/instances/status-source.ts'
import { type LeaseKey, nameOf } from '../../model/lease/lease.ts'
import {
  CHOICES_FILE,
  choicesText,
  keepsFirewall,
  readChoices,
  type SetupChoices,
} from '../../model/state/setup-choices.ts'
import { NODE_TLS_FILES } from '../../model/state/setup-record.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import { KnownMembers } from '../../model/state/store-members.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { repeatedSetup } from '../../model/status/setup-remedies.ts'
import { isForwarding } from '../../model/status/status-line.ts'
import { LEAVE_FIRST } from '../changes/common-steps.ts'
import { putFile, recordDirectories, SECRET_MODE } from '../changes/files.ts'
import { enableForwarding } from '../changes/forwarding.ts'
import { readBuiltIns } from '../changes/netfilter.ts'
import { type NodeFlags, NodeOptions } from '../changes/node-options.ts'
import { endSuccessor } from '../changes/node-removal.ts'
import { exclusively, type SetupKind, SetupRecord, setupError } from '../changes/record.ts'
import { undoChange } from '../changes/undo.ts'
import { keepKeyOnDisk } from '../changes/wireguard-key.ts'
import { closedPortsOf, closedPortText, readPortFacts } from '../closed-ports.ts'
import type { NodeAccess } from '../etcd/client.ts'
import { DEFAULT_STORE_PORT, readMemberPort } from '../etcd/layout.ts'
import { findActiveFirewall } from '../firewall/keep-firewall.ts'
import { readOwnLease } from '../node-list.ts'
import { Foreground } from '../services/foreground.ts'
import { BOOT_SERVICE, NODE_SERVICE, type Service, type ServiceManager } from '../services/service.ts'
import { serviceManager } from '../services/service-manager.ts'
import { Systemd } from '../services/systemd.ts'
import { ENGINE_ORDER_UNITS, nodeUnit, packagedUnit, UNIT_DIRECTORY } from '../services/units.ts'
import { choicesOf } from './choices.ts'
import { provideNetwork, startContainerServices } from './containers.ts'
import { manageFirewall, warnOfContainerRules } from './firewall.ts'
import { checkHost, refuseOtherNode } from './preflight.ts'
import { awaitNode, type ServiceWait } from './readiness.ts'
import type { RunRequest, SetupRun } from './setup-run.ts'
import { nameInterfaceBehindNat, refuseUnusedInterface } from './underlay.ts'

export const CA_FILE = NODE_TLS_FILES.ca

const ROLES: Readonly<Record<SetupKind['role'], string>> = {
  first: 'is already the first node of a network',
  joined: 'has already joined a network',
  external: 'is already a node of a network in an external etcd',
}

export interface SetupRequest extends RunRequest {
  /** The flags of the underlay that the operator has given. */
  readonly flags: NodeFlags
  readonly foreground: boolean
  /** The port that `init` is to give a new store. */
  readonly storePort?: number | undefined
  /** True if the command restores the store before it makes the changes of a run. Nothing undoes a restore. */
  readonly isAfterRestore?: boolean
  /** True if the operator confirms that this host replaces an earlier one. */
  readonly isSameHost?: boolean
  /** The subnets of that host, if the operator has named them. */
  readonly subnets?: LeaseKey | undefined
  readonly ignoredChecks: readonly string[]
}

export interface ReadyNode {
  readonly status: DaemonStatus
  /** The services, if they are children of this process. */
  readonly foreground: Foreground | null
}

export class HostSetup implements SetupRun {
  readonly record: SetupRecord
  readonly services: ServiceManager
  readonly options: NodeOptions
  readonly request: SetupRequest
  /** True if an earlier command has got as far as the start of the node. */
  readonly isRepeated: boolean
  /** `null` on a new node, and on one that 0.11.0 has set up. */
  readonly previousChoices: SetupChoices | null
  #choices: SetupChoices
  /** Undo the changes of this run that the record does not list, because they have a record of their own. */
  readonly #undos: (() => Promise<void>)[] = []
  #hasStartedNode = false
  readonly #started: string[] = []
  readonly #previousSubnet: string | null
  #wasRestarted = false
  /** Names a change of this command that no failure undoes. */
  #lasting: string | null
  #printedRemedies = new Set<string>()
  /** The network config that this run has read from the store; `null` if it has not asked. */
  #rawConfig: string | null = null

  /** Changes nothing. @throws FlanneletteError `setup-failed` if the host has another role, `usage` */
  constructor(role: SetupKind['role'], request: SetupRequest) {
    const manager = request.foreground || !hasSystemd() ? 'foreground' : 'systemd'
    this.record = SetupRecord.read() ?? new SetupRecord({ role, manager })
    const { kind } = this.record
    if (kind.role !== role) throw otherRole(kind.role, role)
    if (kind.manager === 'systemd' && manager === 'foreground') {
      throw usageError(
        'the node of this host runs as a systemd service, so it cannot run in the foreground',
        LEAVE_FIRST,
      )
    }
    this.request = request
    this.#lasting = request.isAfterRestore ? 'the restore' : null
    this.isRepeated = this.record.has('node')
    this.previousChoices = this.isRepeated ? readChoices() : null
    this.#choices = choicesOf(request, this)
    this.services = serviceManager(kind.manager, request.clock)
    this.options = new NodeOptions(request.readUnitStart)
    if (!this.isRepeated) this.options.refuseOtherStore()
    this.options.set(request.flags)
    const lease = this.isRepeated ? readOwnLease(this.options.run.stateDirectory) : null
    this.#previousSubnet = lease && nameOf(lease)
  }

  get choices(): SetupChoices {
    return this.#choices
  }

  get serviceWait(): ServiceWait {
    return { ...this.request, services: this.services, started: this.#started }
  }

  /** Runs the steps of a command. If they fail, undoes what they have changed. */
  async run<T>(steps: () => Promise<T>): Promise<T> {
    const { signal } = this.request
    try {
      // A unit may start at the next boot although this command runs in the foreground.
      if (!this.isRepeated) await refuseOtherNode(this.options.run, new Systemd())
      else await refuseUnusedInterface(this.request.flags.iface, this.options)
      await this.#acceptAddressOfNat()
      await this.#findFirewall()
      const result = await steps()
      if (this.#hasStartedNode) await this.#finishNode()
      signal.throwIfAborted()
      this.record.commit()
      return result
    } catch (error) {
      // Ctrl-C also ends the programs that this process runs.
      const cause: unknown = signal.aborted ? signal.reason : error
      await this.#undo(cause)
      throw cause
    }
  }

  async #findFirewall(): Promise<void> {
    const active = this.#choices.firewall === 'none' ? null : await findActiveFirewall()
    if (active !== null) this.#choices = { ...this.#choices, firewall: active.name }
  }

  /** A host of 0.11.0 gets no file unless a flag asks for something. */
  saveChoices(changes: Partial<SetupChoices> = {}): void {
    this.#choices = { ...this.#choices, ...changes }
    const { engine, firewall } = this.#choices
    if (this.isRepeated && this.previousChoices === null && engine === 'none' && firewall === 'none') return
    this.putFile(CHOICES_FILE, choicesText(this.#choices))
  }

  /** The rules come before the names, whose service asks its peers at once, and after the network, whose bridge they name. */
  async #finishNode(): Promise<void> {
    const engine = await provideNetwork(this)
    const closed = await manageFirewall(this)
    if (engine !== null) await startContainerServices(this, engine)
    if (engine !== null && !keepsFirewall(this.#choices)) await warnOfContainerRules(this)
    // The preflight knows no peers, and does not run for a node that gets a new address or role.
    closed.push(...closedPortsOf(await readPortFacts(this.options.run.stateDirectory), readMemberPort()))
    for (const port of closed) {
      if (!this.#printedRemedies.has(remedyText(port.remedy))) this.request.report.warn(closedPortText(port))
      this.#printedRemedies.add(remedyText(port.remedy))
    }
  }

  /** Call it before the change is made. `undo` must also work if it was not made. */
  onUndo(undo: () => Promise<void>): void {
    this.#undos.push(undo)
  }

  /** Only a new `--public-ip` counts: an earlier one that no interface has may be an address that the host has lost. */
  async #acceptAddressOfNat(): Promise<void> {
    const { flags, report } = this.request
    const address = flags['public-ip']
    const name = address === undefined ? null : await nameInterfaceBehindNat(this.options)
    if (name !== null) report.note(`${address} is not an address of this host, so NAT must forward it to ${name}`)
  }

  async #undo(cause: unknown): Promise<void> {
    const { report } = this.request
    if (!this.record.hasNewChanges && this.#undos.length === 0) return
    report.note('undoing these changes')
    try {
      for (const undo of this.#undos.reverse()) await undo()
      await this.record.undo('new', (change) => undoChange(change, { ...this.request, services: this.services }))
      if (this.#wasRestarted) await this.#restartNode()
    } catch (error) {
      report.warn(inOneLine(cause))
      throw setupError(
        `cannot undo all changes: ${inOneLine(error)}`,
        step('Fix the cause, then undo the remaining changes.', sh`flannelette leave`),
      )
    }
    report.note(
      this.#lasting === null ? 'all changes are undone' : `${this.#lasting} stays; the changes after it are undone`,
    )
  }

  /** Keeps the changes so far, also if the command fails. @param what names them in the report of that failure */
  commit(what: string): void {
    this.record.commit()
    this.#undos.length = 0
    this.#lasting = what
  }

  /**
   * Runs the preflight checks, unless the host is a node already.
   * @param isStored false if no running store has the config yet
   */
  async check(rawConfig: string, isStored = true): Promise<void> {
    const { ignoredChecks: ignored, report, signal } = this.request
    this.#rawConfig = rawConfig
    const newPort = this.record.kind.role === 'first' ? (this.request.storePort ?? DEFAULT_STORE_PORT) : null
    const storePort = readMemberPort() ?? newPort
    if (!this.isRepeated) {
      const check = { options: this.options.run, rawConfig, isStored, storePort, ignored, warn: report.warn }
      this.#printedRemedies = await checkHost({ ...check, opensFirewall: keepsFirewall(this.#choices) })
    }
    signal.throwIfAborted()
  }

  putFile(path: string, text: string, mode?: number): boolean {
    const isChanged = putFile(this.record, path, text, mode)
    if (isChanged) this.request.report.changed(`wrote ${path}`)
    return isChanged
  }

  /** Makes the store of `init` that of the node. */
  useStore({ endpoints, caPem, certPem, keyPem, username, password }: NodeAccess): void {
    // Until the options are saved, the daemon has its old login, with which that store would take it for a removed host.
    this.useEndpoints(endpoints, [])
    this.options.set({
      'etcd-cafile': CA_FILE,
      'etcd-certfile': NODE_TLS_FILES.cert,
      'etcd-keyfile': NODE_TLS_FILES.key,
      'etcd-username': username,
      'etcd-password': password,
    })
    this.putFile(CA_FILE, caPem)
    this.putFile(NODE_TLS_FILES.cert, certPem)
    this.putFile(NODE_TLS_FILES.key, keyPem, SECRET_MODE)
  }

  /** Gives the node verified endpoints of its store. It keeps its state, which names the previous ones. */
  useEndpoints(endpoints: readonly string[], members = endpoints): void {
    if (this.isRepeated) {
      const { etcd, stateDirectory } = this.options.run
      if (isDirectory(stateDirectory))
        new KnownMembers(stateDirectory).replaceEndpoints(etcd.endpoints, endpoints, members)
    }
    this.options.set({ 'etcd-endpoints': endpoints.join(',') })
  }

  /** Starts a service unless it runs. With systemd it also starts at each boot; `unit` is called if systemd has none. */
  async start(service: Service, unit: () => string): Promise<void> {
    const { services, record } = this
    const { report, signal } = this.request
    const { name } = service
    signal.throwIfAborted()
    if (services instanceof Systemd) await this.#enable(services, name, unit)
    if (await services.isRunning(name)) return
    record.add({ kind: 'started', target: name })
    if (!service.isAuxiliary) this.#started.push(name)
    await services.start(service)
    report.changed(`started ${services.label(name)}`)
  }

  async #enable(services: Systemd, name: string, unit: () => string): Promise<void> {
    if (!(await services.knows(name))) {
      this.putFile(`${UNIT_DIRECTORY}/${services.label(name)}`, unit())
      await services.reload()
    }
    await this.enable(name)
  }

  /** Makes systemd start a service at each boot. */
  async enable(name: string): Promise<void> {
    const services = new Systemd()
    if (await services.isEnabled(name)) return
    this.record.add({ kind: 'enabled', target: name })
    await services.enable(name)
    this.request.report.changed(`enabled ${services.label(name)}`)
  }

  /**
   * Enables forwarding, saves the options, starts the daemon, and waits until it is ready.
   * @param isStarted ends that wait
   */
  async startNode(isStarted = isForwarding): Promise<ReadyNode> {
    const { record, options, services } = this
    const { report } = this.request
    if (!this.isRepeated) {
      options.setDefault('ip-masq', 'true')
      // A stateless firewall may admit replies only to the ports that Linux chooses for clients.
      options.setDefault('ip-masq-fully-random-disable', 'true')
    }
    options.setDefault('apply-config', 'true')
    this.saveChoices()
    keepKeyOnDisk(options, (path, text, mode) => this.putFile(path, text, mode))
    const { stateDirectory, subnetFile, wireguard } = options.run
    const rawConfig = this.#rawConfig ?? new StateDirectory(stateDirectory, silentLog).readLease()?.config
    const hasIpv6 = rawConfig !== undefined && parseNetworkConfig(rawConfig).ipv6 !== null
    await enableForwarding(record, hasIpv6, report.changed)
    const hasNewOptions = options.save(record)
    if (hasNewOptions) report.changed(`wrote the options to ${DEFAULT_ENVIRONMENT_FILE}`)
    if (!this.isRepeated) {
      const runtime = [dirname(subnetFile), dirname(REGISTRY_DIRECTORY), wireguard.socketDirectory]
      recordDirectories(record, stateDirectory, ...runtime)
      record.add({ kind: 'node', target: stateDirectory, netfilter: await readBuiltIns() })
    }
    if (hasNewOptions && (await services.isRunning(NODE_SERVICE))) await this.#restartNode()
    // A package brings this unit, and has enabled it.
    if (services instanceof Systemd && !(await services.knows(BOOT_SERVICE))) {
      await this.#enable(services, BOOT_SERVICE, () => nodeUnit(process.execPath, mainProgram(), BOOT_SERVICE))
    }
    const { words, variables } = options.start
    const argv = [process.execPath, mainProgram(), 'run', ...words]
    if (services instanceof Systemd && !(await services.knows(NODE_SERVICE))) {
      for (const unit of ENGINE_ORDER_UNITS)
        this.putFile(`${UNIT_DIRECTORY}/${unit}`, packagedUnit(unit, mainProgram()))
    }
    await this.start({ name: NODE_SERVICE, argv, variables, user: null }, () =>
      nodeUnit(process.execPath, mainProgram()),
    )
    const status = await awaitNode(this.serviceWait, () => readLiveStatus(stateDirectory), isStarted)
    this.#hasStartedNode = true
    this.#warnOfNewSubnet(status)
    return { status, foreground: services instanceof Foreground && services.hasChildren ? services : null }
  }

  #warnOfNewSubnet({ lease }: DaemonStatus): void {
    if (this.#previousSubnet === null || lease === null || lease.subnet === this.#previousSubnet) return
    const { report, isSameHost } = this.request
    const change = `the subnet of this node has changed from ${this.#previousSubnet} to ${lease.subnet}`
    const confirm = repeatedSetup(this.record.kind.role, '--same-host')
    report.warn(
      steps(
        change,
        'Recreate the containers of the old subnet, and their network.',
        !isSameHost &&
          step('If the disk of this host has moved to other hardware, get the old subnet back instead.', confirm),
      ),
    )
  }

  /** Stops the daemon until `startNode`. If the command fails, systemd runs it again with its previous options. */
  async stopNode(): Promise<void> {
    const { services, options } = this
    this.#wasRestarted = services instanceof Systemd && (await services.isRunning(NODE_SERVICE))
    await services.stop(NODE_SERVICE)
    await endSuccessor(options.run.stateDirectory)
  }

  async #restartNode(): Promise<void> {
    const { services } = this
    const { report } = this.request
    if (!(services instanceof Systemd)) return report.warn('the running daemon keeps its options until its next start')
    this.#wasRestarted = true
    await services.stop(NODE_SERVICE)
    this.#started.push(NODE_SERVICE)
    await services.start({ name: NODE_SERVICE })
    report.changed(`restarted ${services.label(NODE_SERVICE)}`)
  }
}

async function readLiveStatus(stateDirectory: string): Promise<DaemonStatus | null> {
  // A daemon that is starting has no status yet.
  const found = await findStatus({ stateDirectory }).catch(() => null)
  return found?.isLive ? found.status : null
}

/** Runs the steps as the only command that changes this host. If they fail, undoes what they have changed. */
export function setUpHost<T>(
  role: SetupKind['role'],
  request: SetupRequest,
  steps: (setup: HostSetup) => Promise<T>,
): Promise<T> {
  return exclusively(() => {
    const setup = new HostSetup(role, request)
    return setup.run(() => steps(setup))
  })
}

function otherRole(present: SetupKind['role'], wanted: SetupKind['role']): FlanneletteError {
  const message = `this host ${ROLES[present]}`
  if (present === 'external' || wanted === 'external') return setupError(message, LEAVE_FIRST)
  const change =
    wanted === 'first'
      ? step('To replace a lost first host, add --same-host.', sh`flannelette init --same-host`)
      : 'If another host has replaced this one as the first host, join with the token of that host, and add --same-host.'
  return setupError(message, steps(change, prefixed('Otherwise, ', LEAVE_FIRST)))
}
