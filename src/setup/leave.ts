// `flannelette leave`: undoes what `init` or `join` has recorded. A further member leaves the store first, and its
// data go. The data of the first host, and a member that the operator has started by hand, go only on request.
import { existsSync } from 'node:fs'
import { inOneLine } from '../base/errors.ts'
import { pluralize } from '../base/text.ts'
import { refuseContainersInUse, removeContainerNetworks } from '../cni/containers/removal.ts'
import { NodeOptions, type ReadUnitStart } from './changes/node-options.ts'
import { otherNodes } from './changes/node-removal.ts'
import { exclusively, SetupRecord, setupError } from './changes/record.ts'
import type { Report } from './changes/report.ts'
import { undoChange } from './changes/undo.ts'
import { withdrawMember } from './member/member.ts'
import { recordMember } from './member/store-services.ts'
import { Foreground } from './services/foreground.ts'
import { KEEPER_SERVICE, STORE_SERVICE } from './services/service.ts'
import { Systemd } from './services/systemd.ts'
import { unitPath } from './services/units.ts'
import { hasStore, STORE_DIRECTORY } from './store/etcd/layout.ts'
import { findSuccessor } from './store/first-host/replaced-host.ts'
import { isFurtherMember } from './store/members/further-member.ts'
import { detectClone } from './store/members/member-host.ts'

const MAX_NAMED_NODES = 3
/** What a further member needs to run without a node, as the record names it. */
const MEMBER_TARGETS: readonly string[] = [STORE_DIRECTORY, STORE_SERVICE, unitPath(STORE_SERVICE)]
const KEEPER_TARGETS: readonly string[] = [KEEPER_SERVICE, unitPath(KEEPER_SERVICE)]
const TO_REMOVE_MEMBER = 'run flannelette join with a token, then flannelette leave --delete-store'

interface LeaveRequest {
  readonly deletesStore: boolean
  /** True if the first host leaves although other nodes use its store, or a member although the store does not answer. */
  readonly isForced: boolean
  /** Asks the operator. */
  readonly agrees: (question: string) => Promise<boolean>
  readonly report: Report
  readonly readUnitStart: ReadUnitStart
}

type LeaveOutcome = 'left' | 'declined' | 'nothing-to-do'

export function leaveNetwork(request: LeaveRequest): Promise<LeaveOutcome> {
  return exclusively(async () => {
    const record = SetupRecord.read()
    const isMember = record?.kind.role === 'joined' && isFurtherMember(STORE_DIRECTORY)
    const hasOwnStore = hasStore(STORE_DIRECTORY) || record?.has('store') === true
    const deletesStore = request.deletesStore && hasOwnStore && !isMember
    if (record === null && isFurtherMember(STORE_DIRECTORY)) {
      const message = 'this host runs a member of a store, and only a node can reach the store to take it out'
      request.report.warn(`${message}; ${TO_REMOVE_MEMBER}`)
    }
    if (record === null && !deletesStore) return 'nothing-to-do'
    // Options that cannot be read end the command here, before its first change.
    const options = record?.has('node') ? new NodeOptions(request.readUnitStart).run : null
    // A store whose files are damaged must not keep its host from leaving.
    const isReplaced = record?.kind.role === 'first' && (await hasOtherFirstHost().catch(() => false))
    if (options !== null && record?.kind.role === 'first' && !isReplaced && !request.isForced)
      refuseWhileUsed(await otherNodes(options))
    if (options !== null) await refuseContainersInUse(options.stateDirectory)
    const sparesMember = isMember && !request.deletesStore && (await isStartedByHand(record))
    const parts = [
      ...(record === null ? [] : ['cut the containers of this host off the network']),
      ...(isMember && !sparesMember
        ? ['remove this host from the members of the store, with its copy of the data']
        : []),
      ...(deletesStore ? ['delete the store with all leases and its CA'] : []),
    ]
    if (!(await request.agrees(`This will ${parts.join(', and ')}. Go on?`))) return 'declined'
    let keepsMember = sparesMember
    if (sparesMember)
      request.report.warn(`kept the member of the store that was started by hand; to remove it, ${TO_REMOVE_MEMBER}`)
    else if (isMember) keepsMember = (await withdrawMember(options, request.isForced, request.report)) === 'keep'
    if (isMember && !keepsMember) {
      recordMember(record)
      // A member that was started by hand may have no unit.
      if (!record.has('store')) record.add({ kind: 'store', target: STORE_DIRECTORY })
    } else if (deletesStore && hasStore(STORE_DIRECTORY) && !isReplaced) {
      // A host that has joined may have kept the store of an earlier network.
      await withdrawMember(record?.kind.role === 'first' ? options : null, request.isForced, request.report)
    }
    if (options !== null) {
      const { changes, failures } = await removeContainerNetworks(options)
      for (const line of changes) request.report.changed(line)
      for (const failure of failures) request.report.warn(inOneLine(failure))
    }
    const services = record?.kind.manager === 'systemd' ? new Systemd() : new Foreground()
    const context = { ...request, deletesStore, services, sparesBridges: true }
    await record?.undo('all', async (change) => {
      if (keepsMember && MEMBER_TARGETS.includes(change.target)) return
      // The record outlives the data of a member, so that the next `leave` finds what a killed one has left.
      if (change.kind !== 'store' || (record.kind.role === 'joined' && !hasStore(STORE_DIRECTORY)))
        await undoChange(change, context)
    })
    if (deletesStore) await undoChange({ kind: 'store', target: STORE_DIRECTORY }, context)
    else if (hasStore(STORE_DIRECTORY)) {
      // The removal of the package runs this command too, so the advice must work without flannelette.
      request.report.note(`kept the store for a later init; to delete it with its secrets: rm -r ${STORE_DIRECTORY}`)
    }
    return 'left'
  })
}

/** Ends the member of this host. Its node, with subnet and containers, stays. */
export function leaveMembers(request: LeaveRequest): Promise<LeaveOutcome> {
  return exclusively(async () => {
    const record = SetupRecord.read()
    if (!record?.has('node')) return 'nothing-to-do'
    const isFirst = record.kind.role === 'first'
    // Without the directory, an earlier run of this command was killed before its last step.
    if (isFirst && existsSync(STORE_DIRECTORY) && !(await hasOtherFirstHost())) {
      const remedy = 'to replace it, stop its etcd, and run flannelette init --restore BACKUP on another member'
      throw setupError('the first host must be a member of the store', remedy)
    }
    const isMember = !isFirst && isFurtherMember(STORE_DIRECTORY)
    if (!isFirst && !isMember && !record.has('store')) return 'nothing-to-do'
    const options = new NodeOptions(request.readUnitStart).run
    const question = 'This will end the member of the store on this host, and delete its data and its keys. Go on?'
    if (!(await request.agrees(question))) return 'declined'
    if (isMember && (await withdrawMember(options, request.isForced, request.report)) === 'keep') {
      throw setupError('the member has no login with which it could leave', 'upgrade flannelette on the first host')
    }
    recordMember(record)
    const services = record.kind.manager === 'systemd' ? new Systemd() : new Foreground()
    const context = { ...request, services }
    await record.undoTargets([...MEMBER_TARGETS, ...KEEPER_TARGETS], (change) => undoChange(change, context))
    // The record lacks a store that `init` has found or restored, and a member without a unit.
    await undoChange({ kind: 'store', target: STORE_DIRECTORY }, context)
    if (isFirst) record.changeRole('joined')
    return 'left'
  })
}

/** Resolves with whether this host has the files of a first host, but was replaced or is a clone. */
async function hasOtherFirstHost(): Promise<boolean> {
  return (await detectClone(STORE_DIRECTORY)) !== null || (await findSuccessor()) !== null
}

/** Version 0.3.0 had no command that starts a further member, and its `leave` did not touch one. */
async function isStartedByHand(record: SetupRecord): Promise<boolean> {
  const store = record.find('store')
  if (store !== undefined) return store.isAdopted === true
  return !(await new Foreground().isRunning(STORE_SERVICE))
}

function refuseWhileUsed(nodes: readonly string[]): void {
  if (nodes.length === 0) return
  const named = [...nodes.slice(0, MAX_NAMED_NODES), ...(nodes.length > MAX_NAMED_NODES ? ['…'] : [])].join(', ')
  const message = `this host runs the store of ${pluralize(nodes.length, 'other node')} (${named})`
  throw setupError(message, 'let them leave first, or add --force: they keep forwarding, but no node can join')
}
