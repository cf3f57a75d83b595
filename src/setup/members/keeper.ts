// The keeper of a member: it runs the member's gate, and gives the member the host's new address. On the first host it also
// serves the other members, and the logins of the hosts. The daemon cannot do this, because its sandbox keeps it from the files
// of the store, and from restarting etcd.
//
// Each step compares what is with what should be, so the keeper may be killed anywhere. One watch of the store wakes the steps.
import { addAbortListener } from 'node:events'
import { inOneLine } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { type CheckResult, type ReconcilerOptions, reconcile, SAFETY_CHECK_MS } from '../../base/reconciler.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { watchPath } from '../../base/watch-path.ts'
import { keysUnder } from '../../daemon/store/etcd/calls.ts'
import { type KeeperRequest, type KeeperResponse, NOT_FIRST_HOST, REFRESH } from '../../model/state/keeper-messages.ts'
import { TRUST_KEY } from '../../model/state/store-members.ts'
import { type RootConnection, upgradeStore } from '../admission/register.ts'
import { KeeperRequests } from '../admission/requests.ts'
import { reconcileRegister } from '../admission/steps.ts'
import type { StoreCalls } from '../etcd/client.ts'
import { hasStore, readStoreRecord, storePaths } from '../etcd/layout.ts'
import { readMembers } from '../etcd/member-keys.ts'
import { keyIdOf, readMemberCertificate } from '../logins/member-login.ts'
import { atOwnMember, rootOptions } from '../logins/root-login.ts'
import { installTrust, isSameTrust, readAppliedTrust, readTrust } from '../logins/trust.ts'
import { actAsFirstMember } from './first-member.ts'
import { type GateOwner, GateProcess } from './gate-process.ts'
import { noteLastHolders } from './last-holders.ts'
import { repairLoginsAt } from './login-repair.ts'
import { keeperLogin, MemberMover, type MovingHost } from './member-move.ts'
import { responds } from './membership.ts'
import { isKeyOfRoster, readRoster } from './roster.ts'

export interface KeeperHost extends MovingHost {
  /** Returns a text that changes when the member may need another address. It starts no program. */
  readonly addressState: () => string
}

type Gate = Pick<GateProcess, 'run' | 'sendSettings' | 'sendRoster'>
type Step = () => Promise<CheckResult> | Promise<void>
type Schedule = Omit<ReconcilerOptions, 'clock' | 'check'>

const RETRY_MS = 1000
/** For a gate that cannot start, because each attempt starts Node. */
const GATE_RETRY_MS = 5000
/** Node has no event for a change of an address. */
const ADDRESS_PROBE_MS = 5000
/** After such a change the node takes a while to follow it, and the member follows the node. */
const ADDRESS_SETTLES = { forMs: 60_000, everyMs: 2000 }
/** No event tells that a member has started, or that etcdctl has changed the members. */
const MEMBER_CHECKS = { waitingMs: 5000, idleMs: 60_000 }
/** The shortest time between two rounds that read all nodes. */
const REST_MS = 1000

/** Runs until the signal. */
export function keepMember(host: KeeperHost, createGate = (owner: GateOwner): Gate => new GateProcess(owner)) {
  return new Keeper(host, createGate).run()
}

class Keeper {
  readonly #host: KeeperHost
  readonly #gate: Gate
  readonly #mover: MemberMover
  /** Orders the rosters, so that an earlier one never replaces a later one. */
  readonly #refreshes = new SerialQueue()
  readonly #requests: KeeperRequests
  /** The IDs of the members whose logins this keeper has checked. */
  readonly #checked = new Set<string>()
  /** The connection of the watch; `null` while there is none. */
  #calls: StoreCalls | null = null
  #address = { state: '', changedAtMs: 0 }

  constructor(host: KeeperHost, createGate: (owner: GateOwner) => Gate) {
    this.#host = host
    this.#gate = createGate({ ...host, answer: (request) => this.#answer(request) })
    this.#requests = new KeeperRequests(host.clock, host.log)
    this.#mover = new MemberMover(host)
  }

  async run(): Promise<void> {
    const { directory, addressState } = this.#host
    const watch = (kick: () => void) => watchPath(storePaths(directory).member, kick)
    const probe = { everyMs: ADDRESS_PROBE_MS, isIntact: () => orNull(addressState) === this.#address.state }
    const ofAddress = { intervalMs: ADDRESS_SETTLES.forMs, retryMs: ADDRESS_SETTLES.everyMs, watch, probe }
    const ofFiles = { intervalMs: ADDRESS_SETTLES.forMs, watch }
    const again = { intervalMs: RETRY_MS }
    const ofGate = { ...again, retryMs: GATE_RETRY_MS }
    await Promise.all([
      this.#repeat('cannot run the gate of the store', ofGate, () => this.#gate.run()),
      this.#repeat('cannot give the gate its certificates', ofFiles, async () => this.#gate.sendSettings()),
      this.#repeat('cannot bring the address of the store up to date', ofAddress, () => this.#followAddress()),
      this.#repeat('cannot follow the store', again, () => this.#followStore()),
    ])
  }

  /** Runs a step by its schedule, and again after a failure, which it logs once. */
  #repeat(failure: string, schedule: Schedule, step: Step, signal = this.#host.signal) {
    const { clock, log } = this.#host
    let logged = ''
    let failures = 0
    const check = async (): Promise<CheckResult> => {
      try {
        const result = (await step()) ?? 'in-sync'
        failures = 0
        logged = ''
        return result
      } catch (error) {
        // The first failure is usual: etcd has only just been started.
        failures++
        const sentence = `${failure}: ${inOneLine(error)}`
        if (failures > 1 && sentence !== logged && !signal.aborted) {
          log(sentence)
          logged = sentence
        }
        return { retryInMs: schedule.retryMs ?? RETRY_MS }
      }
    }
    return reconcile({ ...schedule, clock, signal, check })
  }

  async #followAddress(): Promise<CheckResult> {
    const { clock, addressState } = this.#host
    const state = addressState()
    if (state !== this.#address.state) this.#address = { state, changedAtMs: clock.bootMs() }
    await this.#mover.follow()
    const isSettled = clock.bootMs() > this.#address.changedAtMs + ADDRESS_SETTLES.forMs
    return isSettled ? 'in-sync' : { retryInMs: ADDRESS_SETTLES.everyMs }
  }

  /** Runs the steps that depend on the store, until its watch ends. Without the watch the gate serves no host. */
  async #followStore(): Promise<void> {
    const { directory, transport, signal } = this.#host
    const isFirst = hasStore(directory)
    const ended = new AbortController()
    const stopping = addAbortListener(signal, () => ended.abort())
    const listeners = new Set<(keys: readonly string[]) => void>()
    const onChangeOf = (isWatched: (key: string) => boolean, restMs: number): Schedule => ({
      intervalMs: SAFETY_CHECK_MS,
      restMs,
      watch(kick) {
        listeners.add((keys) => keys.some(isWatched) && kick())
        return { stop() {} }
      },
    })
    const follow = async (calls: StoreCalls): Promise<void> => {
      const { revision } = await calls.range({ from: TRUST_KEY, to: null })
      const stream = await calls.watch(keysUnder('/'), revision + 1, {
        onMessage({ events, canceled }) {
          if (canceled) ended.abort()
          for (const listener of listeners) listener(events.map(({ pair }) => pair.key))
        },
        onEnd: () => ended.abort(),
      })
      this.#calls = calls
      await this.#prepare(calls, isFirst)
      const ofHosts = onChangeOf((key) => key === TRUST_KEY || isKeyOfRoster(key), 0)
      const ofAll = onChangeOf(() => true, REST_MS)
      await Promise.all([
        this.#repeat('cannot read the hosts for the gate', ofHosts, () => this.#refresh(), ended.signal),
        isFirst &&
          this.#repeat('cannot keep the logins up to date', ofAll, () => this.#keepLogins(calls), ended.signal),
        isFirst && this.#repeat('cannot serve the members', ofAll, () => this.#serveMembers(calls), ended.signal),
      ])
      stream.cancel()
    }
    try {
      await transport.withCalls(this.#ownLogin(), follow)
    } finally {
      stopping[Symbol.dispose]()
      this.#calls = null
      await this.#refreshes.run(async () => this.#gate.sendRoster(null))
    }
  }

  /** Brings what an earlier release has stored up to date. */
  async #prepare(calls: StoreCalls, isFirst: boolean): Promise<void> {
    const { directory } = this.#host
    if (isFirst) await upgradeStore(directory)
    // A keeper of 0.12.0 has noted here which trust it has applied. A `doctor` of that version would take the note for a lag.
    const note = { from: `${TRUST_KEY}/${keyIdOf(readMemberCertificate(directory))}`, to: null }
    await calls.commit({ when: [], deletes: [note.from], readOtherwise: note })
  }

  /** Gives the gate the present trust and hosts. */
  #refresh(): Promise<void> {
    const { directory } = this.#host
    return this.#refreshes.run(async () => {
      const [{ trust }, roster] = await this.#withCalls((calls) => Promise.all([readTrust(calls), readRoster(calls)]))
      // The roster goes first, because a full disk must not keep a removed host in it.
      this.#gate.sendRoster(roster)
      if (trust === null || trust.sharedCertificate !== null) return
      this.#gate.sendSettings(trust)
      const applied = readAppliedTrust(directory)
      // The next round writes the copy again.
      if (applied === null || !isSameTrust(applied, trust)) orNull(() => installTrust(directory, trust))
    })
  }

  async #keepLogins(calls: StoreCalls): Promise<CheckResult> {
    const { clock, log } = this.#host
    const nextExpiryMs = await reconcileRegister(this.#asRoot(calls), log)
    return { retryInMs: Math.min(Math.max(nextExpiryMs - clock.wallMs(), REST_MS), SAFETY_CHECK_MS) }
  }

  async #serveMembers(calls: StoreCalls): Promise<CheckResult> {
    const { directory, log } = this.#host
    const members = await calls.call(async (etcd) => {
      await actAsFirstMember(etcd, directory)
      await noteLastHolders(etcd)
      return readMembers(etcd)
    })
    // The logins of each member are checked once, as soon as it serves clients.
    for (const { id, url, isFirst, isLearner } of members) {
      if (isLearner || this.#checked.has(id)) continue
      const endpoint = isFirst ? rootOptions(directory).endpoints[0]! : url
      if (!(await responds(rootOptions(directory), [endpoint]))) continue
      await repairLoginsAt(endpoint, directory, log)
      this.#checked.add(id)
    }
    const isWaiting = members.some(({ id, keyId }) => keyId === null || !this.#checked.has(id))
    return { retryInMs: isWaiting ? MEMBER_CHECKS.waitingMs : MEMBER_CHECKS.idleMs }
  }

  async #answer(request: KeeperRequest): Promise<KeeperResponse> {
    const { directory } = this.#host
    try {
      if (request.path === REFRESH) return await this.#refresh().then(() => ({ status: 200, body: '' }))
      if (!hasStore(directory)) return { status: NOT_FIRST_HOST, body: '' }
      const body = await this.#withCalls((calls) => this.#requests.answer(this.#asRoot(calls), request))
      return body === null ? { status: 400, body: 'it is not valid' } : { status: 200, body }
    } catch (error) {
      return { status: 503, body: inOneLine(error) }
    }
  }

  /** A client may come before the watch is open again. */
  #withCalls<T>(work: (calls: StoreCalls) => Promise<T>): Promise<T> {
    return this.#calls === null ? this.#host.transport.withCalls(this.#ownLogin(), work) : work(this.#calls)
  }

  #asRoot(calls: StoreCalls): RootConnection {
    const { directory } = this.#host
    return { directory, calls, secrets: readStoreRecord(directory) }
  }

  /** A first host that was replaced must not serve the store of its successor, so the keeper asks only its own member. */
  #ownLogin() {
    return atOwnMember(this.#host.directory, keeperLogin(this.#host))
  }
}
