// `flannelette leave`: undoes what `init` or `join` has recorded. A further member leaves the store first, and its
// data go. The data of the first host, and a member that the operator has started by hand, go only on request.
//
// A step has its place and its condition in `planLeave`, and its code in `STEPS`.

import { existsSync } from 'node:fs'
import type { Clock } from '../base/clock.ts'
import { inOneLine } from '../base/errors.ts'
import { placeholder, sh, step, steps } from '../base/remedy.ts'
import { pluralize } from '../base/text.ts'
import { refuseContainersInUse, removeContainerNetworks } from '../cni/containers/removal.ts'
import type { RunOptions } from '../config/options.ts'
import type { SetupRole } from '../model/status/setup-role.ts'
import { NAMES_UNIT } from '../names/name-files.ts'
import { RESTORE_BACKUP } from './changes/common-steps.ts'
import { forgetNames } from './changes/names-removal.ts'
import { NodeOptions, type ReadUnitStart } from './changes/node-options.ts'
import { otherNodes } from './changes/node-removal.ts'
import { exclusively, type HostChange, SetupRecord, setupError } from './changes/record.ts'
import { firstNodes, type Report } from './changes/report.ts'
import { undoChange } from './changes/undo.ts'
import { hasStore, STORE_DIRECTORY } from './etcd/layout.ts'
import { removeRules } from './firewall/keep-firewall.ts'
import { isFurtherMember } from './members/further-member.ts'
import { withdrawMember } from './members/member.ts'
import { detectClone, findSuccessor } from './members/member-host.ts'
import { recordMember } from './members/store-services.ts'
import { Foreground } from './services/foreground.ts'
import { KEEPER_SERVICE, type ServiceManager, STORE_SERVICE } from './services/service.ts'
import { serviceManager } from './services/service-manager.ts'
import { Systemd } from './services/systemd.ts'
import { unitPath } from './services/units.ts'
import type { SetupTools } from './setup-tools.ts'

const STORE: HostChange = { kind: 'store', target: STORE_DIRECTORY }
/** What a further member needs to run without a node, as the record names it. */
const MEMBER_TARGETS: readonly string[] = [STORE_DIRECTORY, STORE_SERVICE, unitPath(STORE_SERVICE)]
const KEEPER_TARGETS: readonly string[] = [KEEPER_SERVICE, unitPath(KEEPER_SERVICE)]
const TO_REMOVE_MEMBER = steps(
  step(
    'To remove the member, first join the network.',
    sh`flannelette join ${placeholder('ADDRESS')} --token ${placeholder('TOKEN')}`,
  ),
  step('Then leave, and delete the member.', sh`flannelette leave --delete-store`),
)

interface LeaveRequest extends SetupTools {
  readonly deletesStore: boolean
  /** True if the first host leaves although other nodes use its store, or a member although the store does not answer. */
  readonly isForced: boolean
  /** Asks the operator. */
  readonly agrees: (question: string) => Promise<boolean>
  readonly report: Report
  readonly readUnitStart: ReadUnitStart
}

type LeaveResult = 'left' | 'declined' | 'nothing-to-do'

/** What `leave` finds on the host before its first change. */
export interface LeaveFacts {
  /** `null` on a host without a record. */
  readonly role: SetupRole | null
  readonly hasNode: boolean
  /** True if the host has the files of a first host, or a store in its record. */
  readonly hasOwnStore: boolean
  readonly hasFurtherMember: boolean
  readonly isStartedByHand: boolean
  /** True if another host is the first host now. */
  readonly isReplaced: boolean
}

/** Returns the steps in their order. Those before `ask` change nothing; a plan without `ask` has nothing to do. */
export function planLeave(host: LeaveFacts, request: Pick<LeaveRequest, 'deletesStore' | 'isForced'>): LeaveStep[] {
  const isMember = host.role === 'joined' && host.hasFurtherMember
  const deletesStore = request.deletesStore && host.hasOwnStore && !isMember
  const servesNodes = host.hasNode && host.role === 'first' && !host.isReplaced
  const steps: LeaveStep[] = []
  if (host.role === null && host.hasFurtherMember) steps.push('warn-of-stray-member')
  if (host.role === null && !deletesStore) return steps
  if (servesNodes && !request.isForced) steps.push('refuse-used-store')
  if (host.hasNode) steps.push('refuse-used-containers')
  steps.push('ask')
  if (isMember) steps.push(host.isStartedByHand && !request.deletesStore ? 'keep-member' : 'withdraw-member')
  if (deletesStore && !host.isReplaced) steps.push('withdraw-first-member')
  if (host.hasNode) steps.push('stop-optional-services', 'remove-container-networks', 'remove-firewall-rules')
  if (host.role !== null) steps.push('undo-changes')
  steps.push(deletesStore ? 'delete-store' : 'note-kept-store')
  return steps
}

interface LeaveRun extends LeaveRequest {
  readonly record: SetupRecord | null
  /** `null` on a host without a node. */
  readonly options: RunOptions | null
  readonly services: ServiceManager
  /** True once a step has found that the further member must stay. */
  keepsMember: boolean
}

/** A plan has a step that needs `options` or `record` only if the host has them. */
const STEPS = {
  'warn-of-stray-member'({ report }) {
    const message =
      'this host runs a member of a store, but is not a node, so it cannot reach the store to remove the member'
    report.warn(steps(message, TO_REMOVE_MEMBER))
  },
  async 'refuse-used-store'({ options, transport }) {
    const nodes = await otherNodes(options!, transport)
    if (nodes.length === 0) return
    const message = `this host runs the store of ${pluralize(nodes.length, 'other node')} (${firstNodes(nodes)})`
    throw setupError(
      message,
      steps(
        step('Take the other nodes out of the network first.', sh`flannelette leave`, 'each other node'),
        'Or add --force. The other nodes then keep forwarding, but no node can join.',
      ),
    )
  },
  'refuse-used-containers': ({ options }) => refuseContainersInUse(options!.stateDirectory),
  'keep-member'(run) {
    run.keepsMember = true
    run.report.warn(steps('kept the member of the store that was started by hand', TO_REMOVE_MEMBER))
  },
  async 'withdraw-member'(run) {
    await withdrawMember(run.options, run)
    recordMember(run.record!)
    // A member that was started by hand may have no unit.
    if (!run.record!.has('store')) run.record!.add(STORE)
  },
  async 'withdraw-first-member'(run) {
    // A host that has joined may have kept the store of an earlier network.
    const node = run.record?.kind.role === 'first' ? run.options : null
    if (hasStore(STORE_DIRECTORY)) await withdrawMember(node, run)
  },
  'stop-optional-services': stopOptionalServices,
  async 'remove-container-networks'({ options, report }) {
    const { changes, failures } = await removeContainerNetworks(options!)
    for (const line of changes) report.changed(line)
    for (const failure of failures) report.warn(inOneLine(failure))
  },
  'remove-firewall-rules': ({ report }) =>
    removeRules(report).catch((error: unknown) => report.warn(`rules of the firewall stay: ${inOneLine(error)}`)),
  'undo-changes': (run) =>
    run.record!.undo('all', async (change) => {
      if (run.keepsMember && MEMBER_TARGETS.includes(change.target)) return
      // The record outlives the data of a member, so that the next `leave` finds what a killed one has left.
      if (change.kind !== 'store' || (run.record!.kind.role === 'joined' && !hasStore(STORE_DIRECTORY)))
        await undoChange(change, { ...run, isLeaving: true })
    }),
  'delete-store': (run) => undoChange(STORE, run),
  'note-kept-store'({ report }) {
    // The removal of the package runs this command too, so the advice must work without flannelette.
    const note = steps(
      'kept the store for a later init',
      step('If you no longer need the store, delete it with its secrets.', sh`rm -r ${STORE_DIRECTORY}`),
    )
    if (hasStore(STORE_DIRECTORY)) report.note(note)
  },
} satisfies Record<string, (run: LeaveRun) => Promise<void> | void>

type LeaveStep = keyof typeof STEPS | 'ask'

export function leaveNetwork(request: LeaveRequest): Promise<LeaveResult> {
  return exclusively(async () => {
    const record = SetupRecord.read()
    // Options that cannot be read end the command here, before its first change.
    const options = record?.has('node') ? new NodeOptions(request.readUnitStart).run : null
    const steps = planLeave(await readFacts(record, request.clock), request)
    const services = serviceManager(record?.kind.manager ?? 'foreground', request.clock)
    const deletesStore = steps.includes('delete-store')
    const run: LeaveRun = { ...request, deletesStore, record, options, services, keepsMember: false }
    for (const step of steps) {
      if (step !== 'ask') await STEPS[step](run)
      else if (!(await request.agrees(questionOf(steps)))) return 'declined'
    }
    return steps.includes('ask') ? 'left' : 'nothing-to-do'
  })
}

async function readFacts(record: SetupRecord | null, clock: Clock): Promise<LeaveFacts> {
  const hasFurtherMember = isFurtherMember(STORE_DIRECTORY)
  return {
    role: record?.kind.role ?? null,
    hasNode: record?.has('node') === true,
    hasOwnStore: hasStore(STORE_DIRECTORY) || record?.has('store') === true,
    hasFurtherMember,
    isStartedByHand: record?.kind.role === 'joined' && hasFurtherMember && (await isStartedByHand(record, clock)),
    // A store whose files are damaged must not keep its host from leaving.
    isReplaced: record?.kind.role === 'first' && (await hasOtherFirstHost().catch(() => false)),
  }
}

function questionOf(steps: readonly LeaveStep[]): string {
  const effects: string[] = []
  if (steps.includes('undo-changes')) effects.push('cut the containers of this host off the network')
  if (steps.includes('withdraw-member'))
    effects.push('remove this host from the members of the store, with its copy of the data')
  if (steps.includes('delete-store')) effects.push('delete the store with all leases and its CA')
  return `This will ${effects.join(', and ')}. Go on?`
}

/** Ends the member of this host. Its node, with subnet and containers, stays. */
export function leaveMembers(request: LeaveRequest): Promise<LeaveResult> {
  return exclusively(async () => {
    const record = SetupRecord.read()
    if (!record?.has('node')) return 'nothing-to-do'
    const isFirst = record.kind.role === 'first'
    // Without the directory, an earlier run of this command was killed before its last step.
    if (isFirst && existsSync(STORE_DIRECTORY) && !(await hasOtherFirstHost())) {
      const remedy = steps(
        'To replace the first host, stop its etcd.',
        step('Then restore a backup.', RESTORE_BACKUP, 'another member'),
      )
      throw setupError('the first host must be a member of the store', remedy)
    }
    const isMember = !isFirst && isFurtherMember(STORE_DIRECTORY)
    if (!isFirst && !isMember && !record.has('store')) return 'nothing-to-do'
    const options = new NodeOptions(request.readUnitStart).run
    const question = 'This will remove the member of the store on this host, and delete its data and its keys. Go on?'
    if (!(await request.agrees(question))) return 'declined'
    if (isMember) await withdrawMember(options, request)
    recordMember(record)
    const services = serviceManager(record.kind.manager, request.clock)
    const context = { ...request, services }
    await record.undoTargets([...MEMBER_TARGETS, ...KEEPER_TARGETS], (change) => undoChange(change, context))
    // The record lacks a store that `init` has found or restored, and a member without a unit.
    await undoChange(STORE, context)
    if (isFirst) record.changeRole('joined')
    return 'left'
  })
}

/** Resolves with whether this host has the files of a first host, but was replaced or is a clone. */
async function hasOtherFirstHost(): Promise<boolean> {
  return (await detectClone(STORE_DIRECTORY)) !== null || (await findSuccessor()) !== null
}

/** A member that the operator has started is not ours to delete, so `leave` keeps its data. */
async function isStartedByHand(record: SetupRecord, clock: Clock): Promise<boolean> {
  const store = record.find('store')
  if (store !== undefined) return store.isAdopted === true
  return !(await new Foreground(clock).isRunning(STORE_SERVICE))
}

const OPTIONAL_SERVICES = [NAMES_UNIT, 'flannelette-multicast']

/** Without a node, services that the operator has enabled beside the daemon would keep failing or waiting. */
async function stopOptionalServices({ report, clock }: LeaveRequest): Promise<void> {
  const systemd = new Systemd()
  for (const service of OPTIONAL_SERVICES) {
    if (!(await systemd.isEnabled(service)) && !(await systemd.isRunning(service))) continue
    await systemd.stop(service)
    await systemd.disable(service)
    report.changed(`stopped and disabled ${systemd.label(service)}`)
  }
  const foreground = new Foreground(clock)
  if (await foreground.isRunning(NAMES_UNIT)) report.changed(`stopped ${foreground.label(NAMES_UNIT)}`)
  await foreground.stop(NAMES_UNIT)
  await forgetNames()
}
