// A lab: several hosts with pods on this machine, each host a network namespace with a separate daemon. The command
// line, the tests and the benchmark use this class. A lab consists of its namespaces and its state file: no resource is
// held between calls, and any process may open it again.

import { FlanneletteError, usageError } from '../../base/errors.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { attempt, type CommandOptions, type CommandResult } from '../../host/command.ts'
import { endProcesses, identify, signal, waitGone } from '../../host/process.ts'
import { hasLostHolder, userDirectory } from '../../host/user-namespace.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { LAB_BACKEND_ROWS } from './backends.ts'
import { type LabCloudReport, labCloudReport, startStandIn } from './cloud/lab-cloud.ts'
import type { Vpc } from './cloud/vpc.ts'
import { changeVpc } from './cloud/vpc-file.ts'
import { withLabEnvironment } from './cloud-endpoints.ts'
import { readStatus, runningDaemon, startDaemon, waitReady } from './daemon-process.ts'
import { requireEtcdPrograms, startLabEtcd } from './etcd.ts'
import { type FaultTarget, faultName } from './faults/fault.ts'
import {
  affectsStore,
  type CountedFault,
  checkFault,
  checkHealing,
  countFaults,
  healFault,
  hideFault,
  injectFault,
  isHealedBy,
  lossesOf,
} from './faults/table.ts'
import { claimWithHolder } from './holder.ts'
import { type IperfOptions, type IperfResult, iperf } from './iperf.ts'
import {
  type ExerciseState,
  type Fault,
  LAB_STATE_VERSION,
  type LabHost,
  type LabPod,
  type LabState,
  labFiles,
  labNames,
  ownsLabs,
  requireLabState,
  withLabLock,
  writeLabState,
} from './lab-state.ts'
import { buildLab, claimName, DAEMON_GRACE_MS, type Removed, tearDown, type UpContext } from './lifecycle.ts'
import { machineRefusal, readLabMachine } from './machine-blockers.ts'
import { setCompletePackets } from './network.ts'
import { type Endpoint, type PingOptions, type PingResult, ping, pingAll } from './ping.ts'
import { checkLabName, LAB_DEFAULTS, type LabOptions, labFlag, planLab } from './plan.ts'
import { followLease } from './pod-addresses.ts'
import { checkTunnelLab, type RunningTunnel, spawnTunnel } from './tunnel/process.ts'
import type { TunnelProgram } from './tunnel/program.ts'
import { requireShortPaths } from './user-blockers.ts'

/** Longest wait for another command that changes faults, milliseconds: it may wait for daemons to start. */
const LOCK_LIMIT_MS = 120_000

export interface HostReport extends LabHost {
  readonly daemonPid: number | null
  readonly alive: boolean
  /** Status of its daemon; `null` without one. */
  readonly status: DaemonStatus | null
}

export interface LabReport extends Pick<LabState, 'name' | 'options' | 'pods' | 'faults'> {
  readonly hosts: readonly HostReport[]
  /** True in an exercise: `faults` is then empty. */
  readonly faultsHidden?: boolean
  /** Present in a lab with a cloud. */
  readonly cloud?: LabCloudReport
}

export class Lab {
  #state: LabState

  private constructor(state: LabState) {
    this.#state = state
  }

  /**
   * Brings a lab up and waits until all daemons are ready and have each other as peers. A stale lab of that name is
   * removed first; if a step fails, everything that was built is removed again.
   * @throws FlanneletteError `usage`, `lab-state` when that lab is up already, `host-command`, `not-permitted`
   */
  static async up(options: Partial<LabOptions> = {}, context: UpContext = {}): Promise<Lab> {
    const whole: LabOptions = { ...LAB_DEFAULTS, ...options }
    const plan = planLab(whole)
    const hasTunnels = LAB_BACKEND_ROWS[whole.backend].tunnelMatch !== null
    const needsTun = hasTunnels && plan.hosts.some(({ dataplane }) => dataplane === 'userspace')
    const refusal = machineRefusal(readLabMachine(needsTun))
    if (refusal !== null) throw refusal
    if (whole.etcd) requireEtcdPrograms()
    const state: LabState = {
      version: LAB_STATE_VERSION,
      name: whole.name,
      phase: 'starting',
      starter: identify(process.pid) ?? { pid: process.pid, startTicks: 0 },
      owned: context.owned === true,
      options: whole,
      switchNamespace: plan.switchNamespace,
      hosts: [],
      pods: [],
      faults: [],
    }
    await claimWithHolder(() => claimName(state, context.progress))
    try {
      if (userDirectory() !== null) requireShortPaths(plan, whole.backend)
      return new Lab(await buildLab(plan, state, context))
    } catch (error) {
      await tearDown(whole.name)
      // Ctrl-C ends the programs of the lab as well; their errors are not the reason.
      context.signal?.throwIfAborted()
      throw error
    }
  }

  /** Opens a lab that is up. @throws FlanneletteError `usage` for an invalid name, `lab-state` */
  static open(name: string = LAB_DEFAULTS.name): Lab {
    checkLabName(name)
    return new Lab(requireLabState(name))
  }

  /** Opens a lab to run programs in its namespaces. @throws FlanneletteError `not-permitted`, `lab-state` */
  static enter(name: string = LAB_DEFAULTS.name): Lab {
    checkLabName(name)
    refuseLabOfRoot(name)
    const lab = Lab.open(name)
    if (!hasLostHolder()) return lab
    const remedy = step('Remove what is left of the lab.', sh`flannelette lab down --name ${name}`)
    throw new FlanneletteError('lab-state', `the namespaces of the lab "${name}" are gone`, { remedy })
  }

  /** Removes the lab of that name, running or stale. @throws FlanneletteError `usage`, `not-permitted` */
  static async down(name: string = LAB_DEFAULTS.name): Promise<Removed> {
    checkLabName(name)
    refuseLabOfRoot(name)
    return tearDown(name)
  }

  down(): Promise<Removed> {
    return tearDown(this.name)
  }

  get name(): string {
    return this.#state.name
  }

  /** Differs between two labs of one name. */
  get run(): string {
    return JSON.stringify(this.#state.starter)
  }

  get pods(): readonly LabPod[] {
    return this.#state.pods
  }

  get hosts(): readonly LabHost[] {
    return this.#state.hosts
  }

  /** @throws FlanneletteError `usage` when there is no host of that name */
  host(name: string): HostReport {
    const host = this.#state.hosts.find((candidate) => candidate.name === name)
    if (host === undefined) throw unknownMember(name, this.#state.hosts)
    const daemon = runningDaemon(this.name, host)
    const alive = daemon !== null
    const status = alive ? readStatus(this.name, name) : null
    return { ...host, daemon: daemon ?? host.daemon, daemonPid: daemon?.pid ?? null, alive, status }
  }

  report(): LabReport {
    const { name, options, pods, faults, exercise } = this.#state
    const hosts = this.#state.hosts.map((host) => this.host(host.name))
    const cloud = this.hasCloud ? { cloud: labCloudReport(name) } : {}
    return { name, options, hosts, pods, faults, ...(exercise && { faultsHidden: true }), ...cloud }
  }

  get hasCloud(): boolean {
    return LAB_BACKEND_ROWS[this.#state.options.backend].cloud !== null
  }

  /** Changes the network of the lab's cloud, as its operator would. @throws FlanneletteError `usage`, `host-command` */
  async changeCloud(edit: (vpc: Vpc) => Vpc): Promise<LabCloudReport> {
    if (!this.hasCloud)
      throw usageError('this lab has no cloud', 'Start a lab with --backend aws-vpc or --backend gce.')
    await changeVpc(this.#state, edit)
    return labCloudReport(this.name)
  }

  /**
   * A pod by its address in the overlay, a host by its address on the underlay; both may also be given as an address.
   * @throws FlanneletteError `usage` for an unknown name, and for a member without an address of that family
   */
  endpoint(name: string, family: IpFamily = 'ipv4'): Endpoint {
    const { pods, hosts } = this.#state
    const pod = pods.find((candidate) => [candidate.name, candidate.address, candidate.ipv6Address].includes(name))
    if (pod !== undefined) {
      const address = family === 'ipv6' || name === pod.ipv6Address ? pod.ipv6Address : pod.address
      if (address === null)
        throw usageError(`${name} has no IPv6 address`, 'Start the lab with --ipv6 or --family dual.')
      return { name: pod.name, namespace: pod.namespace, address }
    }
    const host = hosts.find((entry) => [entry.name, entry.underlayAddress, entry.underlayIpv6].includes(name))
    if (host !== undefined) {
      const address = family === 'ipv6' || name === host.underlayIpv6 ? host.underlayIpv6 : host.underlayAddress
      if (address === null)
        throw usageError(
          `${name} has no IPv6 address`,
          'The hosts of this lab have only IPv4 addresses. Give the name of a pod instead.',
        )
      return { name: host.name, namespace: host.namespace, address }
    }
    throw unknownMember(name, [...this.#state.hosts, ...this.#state.pods])
  }

  /** A host, a pod or the `switch`. @throws FlanneletteError `usage` */
  member(name: string): Omit<Endpoint, 'address'> {
    const namespace = this.#state.switchNamespace
    return name === 'switch' && namespace !== null ? { name, namespace } : this.endpoint(name)
  }

  namespace(name: string): string {
    return this.member(name).namespace
  }

  /** Returns a command line with the environment that programs have in this lab. */
  command(argv: readonly string[]): string[] {
    return withLabEnvironment(this.#state.options, argv)
  }

  /** Runs a program in a host or pod to its end. */
  exec(name: string, argv: readonly string[], options: Omit<CommandOptions, 'namespace'> = {}): Promise<CommandResult> {
    return attempt(this.command(argv), { ...options, namespace: this.namespace(name) })
  }

  ping(from: string, to: string, options: PingOptions = {}): Promise<PingResult> {
    return ping(this.endpoint(from), this.endpoint(to, options.family), options)
  }

  /** Pings every ordered pair of pods. */
  pingAll(options: PingOptions = {}): Promise<PingResult[]> {
    return pingAll(
      this.#state.pods.map(({ name }) => this.endpoint(name, options.family)),
      options,
    )
  }

  iperf(from: string, to: string, options: IperfOptions = {}): Promise<IperfResult> {
    return iperf(this.endpoint(from), this.endpoint(to, options.family), options)
  }

  /**
   * Applies one more fault, in place of one with the same kind and hosts. A fault that fails is undone.
   * @throws FlanneletteError `usage` for an unknown host or an impossible fault, `host-command`, `lab-state`
   */
  fault(fault: Fault): Promise<void> {
    return this.#exclusively(() => this.#inject(fault))
  }

  async #inject(fault: Fault): Promise<void> {
    this.#refuseInExercise()
    const earlier = this.#state.faults.find((other) => faultName(other) === faultName(fault))
    const active = this.#state.faults.filter((other) => other !== earlier)
    checkFault(this.#target, fault, active)
    if (earlier?.kind === 'crash' && !this.host(earlier.host).alive) return
    if (earlier !== undefined) await this.#heal(earlier)
    // Saved first, so that `heal` finds the fault if this process is interrupted.
    this.#save({ ...this.#state, faults: [...active, fault] })
    try {
      await injectFault(this.#target, fault, active)
    } catch (error) {
      await this.#heal(fault).catch(() => this.#save({ ...this.#state, faults: active }))
      throw error
    }
  }

  /** The faults with the packets that each has affected. Only the lab's owner can read the counts. */
  async countedFaults(): Promise<CountedFault[]> {
    const { faults } = this.#state
    return ownsLabs() ? countFaults(this.#target, faults) : faults.map((fault) => ({ ...fault, counts: [] }))
  }

  /** Returns a function that tells the packets which faults have dropped since this call, by link or host. */
  async watchLosses(): Promise<() => Promise<Record<string, number>>> {
    const before = lossesOf(await this.countedFaults())
    return async () => {
      const now = [...lossesOf(await this.countedFaults())]
      const grown = now.map(([where, packets]) => [where, packets - (before.get(where) ?? 0)] as const)
      return Object.fromEntries(grown.filter(([, packets]) => packets > 0))
    }
  }

  /**
   * Removes faults: those of one kind (`loss`, `cut`, …), those of a host, or all. Starts daemons, etcd and a cloud's stand-in
   * that do not run, and waits until they are ready. Pods follow the lease of their host.
   * @throws FlanneletteError `usage` if `what` is neither a kind nor a host
   */
  async heal(what?: string): Promise<void> {
    this.#refuseInExercise()
    if (what !== undefined) checkHealing(what, this.#state.hosts)
    await this.#exclusively(async () => {
      if (this.hasCloud) await startStandIn(this.#state)
      if (this.#state.options.etcd) await startLabEtcd(planLab(this.#state.options))
      for (const fault of this.#state.faults.toReversed()) if (isHealedBy(fault, what)) await this.#heal(fault)
      for (const { name, daemon } of this.report().hosts) {
        if (!isHealedBy({ kind: 'crash', host: name }, what)) continue
        // The operator may have stopped a daemon by SIGSTOP.
        if (daemon === null || !signal(daemon, 'SIGCONT')) await this.restart(name)
        this.#save(await followLease(this.#state, this.host(name)))
      }
    })
  }

  /** Records an exercise. The faults so far stay in effect, but the lab no longer lists, names or heals them. */
  setExercise(exercise: ExerciseState): Promise<void> {
    return this.#exclusively(async () => {
      for (const fault of this.#state.faults) await hideFault(this.#target, fault)
      this.#save({ ...this.#state, faults: [], exercise })
    })
  }

  #refuseInExercise(): void {
    if (this.#state.exercise === undefined) return
    throw new FlanneletteError('lab-state', 'faults cannot be added or healed during an exercise', {
      remedy: steps(
        'Repair the lab by hand.',
        step('Or read the solution.', sh`flannelette lab exercise solve ${labFlag(this.name)}`),
      ),
    })
  }

  /** Ends a host's daemon, if it runs, and waits for a new one. Pods follow its lease. @throws FlanneletteError `usage`, `lab-state` */
  stopAndStart(name: string): Promise<void> {
    return this.#exclusively(async () => {
      const crash = this.#state.faults.find((fault) => fault.kind === 'crash' && fault.host === name)
      if (crash !== undefined) await this.#heal(crash)
      await (this.host(name).alive ? this.#replaceDaemon(name) : this.restart(name))
      this.#save(await followLease(this.#state, this.host(name)))
    })
  }

  /** Runs a program in place of a host's daemon, until a restart. @throws FlanneletteError `usage`, `host-command` */
  startTunnel(name: string, program: TunnelProgram): Promise<RunningTunnel> {
    return this.#exclusively(async () => {
      checkTunnelLab(this.#state.options)
      const host = this.host(name)
      if (host.daemon !== null) await endProcesses([host.daemon], DAEMON_GRACE_MS)
      // Saved first, so that a restart restores the link if this process is interrupted.
      this.#updateHost(name, { daemon: null, tunnelFile: program.file })
      await setCompletePackets(this.#state, name, true)
      const tunnel = await spawnTunnel(this.name, host, program)
      this.#updateHost(name, { daemon: tunnel.process })
      return tunnel
    })
  }

  /** Starts a host's daemon (again) without waiting for it. */
  startDaemon(name: string): void {
    this.#updateHost(name, { daemon: startDaemon(this.#state.options, this.host(name)), tunnelFile: undefined })
  }

  /** Starts a host's daemon again and waits until it is ready and has its peers, as far as faults allow. */
  async restart(name: string): Promise<void> {
    if (this.host(name).tunnelFile !== undefined) await setCompletePackets(this.#state, name, false)
    this.startDaemon(name)
    const { faults, hosts, exercise, options } = this.#state
    // A start cures neither a fault of the cloud, nor a route or a key of etcd that the operator has set.
    const mayLackPeers = exercise !== undefined || faults.some(affectsStore) || this.hasCloud || options.etcd
    await waitReady(this.name, this.host(name), mayLackPeers ? null : hosts.length - 1)
  }

  /** Replaces a host's running daemon by one with that dataplane; lease and VTEP MAC stay. */
  setDataplane(name: string, dataplane: LabHost['dataplane']): Promise<void> {
    this.#updateHost(name, { dataplane })
    return this.#replaceDaemon(name)
  }

  /** Runs `change` on the latest state, while no other command changes faults. */
  #exclusively<T>(change: () => Promise<T>): Promise<T> {
    const busy = 'another command is changing the faults of this lab'
    return withLabLock(`${labFiles(this.name).directory}/lock`, LOCK_LIMIT_MS, busy, async () => {
      this.#state = requireLabState(this.name)
      return change()
    })
  }

  get #target(): FaultTarget {
    return {
      ...this.#state,
      host: (name) => this.host(name),
      replaceDaemon: (name) => this.#replaceDaemon(name),
      killDaemon: (name) => this.#crash(name),
    }
  }

  async #replaceDaemon(name: string): Promise<void> {
    const { daemon, alive } = this.host(name)
    if (daemon === null || !alive) return
    await endProcesses([daemon], DAEMON_GRACE_MS)
    await this.restart(name)
  }

  async #crash(name: string): Promise<void> {
    const { daemon } = this.host(name)
    if (daemon === null || !signal(daemon, 'SIGKILL')) {
      throw new FlanneletteError('lab-state', `the daemon of ${name} does not run`, {
        remedy: step('Start the daemon again.', sh`flannelette lab heal ${name} ${labFlag(this.name)}`),
      })
    }
    await waitGone([daemon], 2_000)
    this.#updateHost(name, { daemon: null })
  }

  async #heal(fault: Fault): Promise<void> {
    const faults = this.#state.faults.filter((other) => other !== fault)
    await healFault(this.#target, fault, faults)
    this.#save({ ...this.#state, faults })
  }

  #updateHost(name: string, fields: Partial<LabHost>): void {
    const hosts = this.#state.hosts.map((host) => (host.name === name ? { ...host, ...fields } : host))
    this.#save({ ...this.#state, hosts })
  }

  #save(state: LabState): void {
    writeLabState(state)
    this.#state = state
  }
}

function refuseLabOfRoot(name: string): void {
  if (ownsLabs() || !labNames().includes(name)) return
  throw new FlanneletteError('not-permitted', `the lab "${name}" belongs to root`, {
    remedy: steps('Run the command as root.', step('Or start your own lab.', sh`flannelette lab up`)),
  })
}

function unknownMember(name: string, members: readonly { readonly name: string }[]): FlanneletteError {
  const names = members.map((member) => member.name).join(', ')
  return usageError(`there is no "${name}" in this lab`, `Choose one of these: ${names}.`)
}
