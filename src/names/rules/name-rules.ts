// Keeps the rules of the name service in the kernel: with nft, or else the few that iptables can express.

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { nftGeneration } from '../../../dataplane/internal.ts'
import { systemClock } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import type { Log } from '../../base/log.ts'
import { type CheckResult, Reconciler, type Watch } from '../../base/reconciler.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { MissingProgramError } from '../../host/command.ts'
import { loadRuleset, replaceTable } from '../../host/firewall/nftables.ts'
import { runProgram } from '../../host/firewall/program-failure.ts'
import { TableWriter } from '../../host/firewall/table-writer.ts'
import { NAMES_CHAIN, NAMES_TABLE } from '../../host/firewall/verdict/name-service.ts'
import { nativeCode } from '../../host/native-code.ts'
import { DNS_PORT, socketTypeOf } from '../dns-transport.ts'
import type { NameServerPlace, ServedName } from '../name-plan.ts'
import { provideServerAddress } from '../server-device.ts'
import type { NameKernel, RuleChanges } from '../shared/translations.ts'
import { addStableRoute, allowHairpins, readHostFacts } from './host-settings.ts'
import { namesChains } from './iptables-rules.ts'
import { keepNatRunning } from './nat-keeper.ts'
import { namesTable, RENEWAL } from './nft-rules.ts'
import { PortGuard } from './port-guard.ts'
import { TableElements } from './table-elements.ts'

/** The time for the echo of a heartbeat. */
const ECHO_MS = 1000
/** The rules are written again after 1, 2, 4 and so on missed echoes, in case the firewall drops the heartbeats. */
const MAX_MISSES = 16
const CHECKS = { retryMs: 1000, intervalMs: 60_000 }

const addressesOf = (served: readonly ServedName[]) => new Set(served.map(({ address }) => address))

/** The accept rule of iptables must be in the variant that the host has selected. */
export function namesWriter(server: string): TableWriter {
  const tables = ['nat', 'filter']
  return new TableWriter({
    family: familyOf(server),
    preferred: 'iptables',
    table: { family: 'inet', name: NAMES_TABLE },
    chains: { tables: { nft: tables, legacy: tables }, isOwn: (chain) => chain === NAMES_CHAIN },
  })
}

export class NameRules implements NameKernel {
  /** See `NameReport`. */
  whyNotDiverted: string | null = null
  problem: string | null = null
  readonly #place: NameServerPlace
  readonly #served: () => readonly ServedName[]
  readonly #log: Log
  readonly #writer: TableWriter
  readonly #guard: PortGuard
  readonly #elements = new TableElements()
  readonly #queue = new SerialQueue()
  readonly #checks = new Reconciler({ ...CHECKS, clock: systemClock(), queue: this.#queue, check: () => this.#check() })
  /** The table that the kernel has, without its elements; `null` if it must be written whole. */
  #frame: string | null = null
  /** The containers of this host at the last change, and those for which the bridge is set up. */
  #containers: Record<'wanted' | 'written', readonly ServedName[] | null> = { wanted: null, written: null }
  /** The addresses of the latter. At first these are the ones that the last process has served. */
  #known: ReadonlySet<string>
  #deletions: Watch | null = null
  /** That of nf_tables after the last write of the whole table. */
  #writtenGeneration: number | null = null
  #misses = 0
  #echo: NodeJS.Timeout | undefined
  #isStopped = false

  /** @param served returns another array whenever the containers of this host may have changed */
  constructor(place: NameServerPlace, served: () => readonly ServedName[], log: Log) {
    this.#place = place
    this.#served = served
    this.#log = log
    this.#writer = namesWriter(place.address)
    this.#guard = new PortGuard(place)
    this.#known = addressesOf(served())
  }

  get diverts(): boolean {
    return this.whyNotDiverted === null
  }

  /** True if the kernel itself keeps connections from a container that has taken the address of another. */
  get guardsPorts(): boolean {
    return this.#guard.isInForce
  }

  /** Finds out whether nft and the kernel can divert queries. Changes nothing. */
  async chooseProgram(): Promise<void> {
    const input = replaceTable('inet', NAMES_TABLE, namesTable(this.#place, readHostFacts(), 2))
    try {
      await runProgram(['nft', '--check', '-f', '-'], { input })
    } catch (error) {
      this.whyNotDiverted =
        error instanceof MissingProgramError
          ? 'nft is not installed'
          : `the kernel lacks NAT in nf_tables, or conntrack zones (${(error as Error).message})`
    }
  }

  knows(address: string): boolean {
    return this.#known.has(address)
  }

  /** If it fails, `problem` says why. */
  write(changes: RuleChanges): Promise<boolean> {
    this.#elements.change(changes)
    this.#containers.wanted = this.#served()
    return this.#queue.run(() => this.#write())
  }

  /**
   * Sends an empty datagram to port 53 of the name server, which tells the kernel that the service runs. It arrives only while the
   * rules exist, so no program has to list them.
   */
  beat(isCurrent: boolean): void {
    this.#send(isCurrent && this.diverts && this.problem === null ? ['', RENEWAL] : [''])
    const misses = ++this.#misses
    if (misses % MAX_MISSES !== 0 && !Number.isInteger(Math.log2(misses))) return
    // A busy process reads its sockets only after its timers.
    this.#echo = setTimeout(() => setImmediate(() => this.#misses > 0 && this.#repair()), ECHO_MS).unref()
  }

  noteHeartbeat(): void {
    this.#misses = 0
    clearTimeout(this.#echo)
  }

  /** Without native code, only the heartbeat shows a flush of the firewall. */
  async watch(): Promise<void> {
    this.#checks.kick()
    if (!this.diverts) return
    try {
      const { watchDeletedTables } = await nativeCode.use(() => import('../../host/firewall/nft-events.native.ts'))
      await keepNatRunning().finally(() => {
        this.#deletions = watchDeletedTables(() => void this.#repairForeignChange())
      })
    } catch (error) {
      this.#log.debug('flushes-unwatched', inOneLine(error))
    }
  }

  /** @throws FlanneletteError `host-command` */
  async provideAddress(): Promise<void> {
    await this.#queue.run(async () => this.#isStopped || provideServerAddress(this.#place.address))
  }

  /** @param isLast false if the rules stay for the next service, which may be a version that does not know the guard */
  async stop(isLast: boolean): Promise<void> {
    this.#isStopped = true
    this.#deletions?.stop()
    await this.#checks.stop()
    if (!isLast && this.guardsPorts) await this.#guard.write(this.#containers.written ?? [], 'expiring').catch(() => {})
  }

  #send(payloads: readonly string[]): void {
    // With a lasting socket, conntrack would go on translating after a flush of iptables.
    const socket = createSocket(socketTypeOf(this.#place.address)).unref()
    const send = (payload: string) => new Promise((sent) => socket.send(payload, DNS_PORT, this.#place.address, sent))
    void Promise.race([Promise.all(payloads.map(send)), once(socket, 'error')]).then(() => socket.close())
  }

  /** A write of many names overflows the socket of the events, which counts as a deletion. */
  async #repairForeignChange(): Promise<void> {
    const generation = await this.#queue.run(nftGeneration)
    if (generation === null || generation !== this.#writtenGeneration) this.#repair()
  }

  /** A reload of the firewall may also bring back a table that was saved long ago, so nothing of it is kept. */
  #repair(): void {
    void this.#queue.run(async () => {
      this.#frame = null
      this.#containers.written = null
      this.#guard.forget()
      if (!this.#isStopped) await this.#write()
      this.#checks.kick()
    })
  }

  /** systemd-networkd removes routes that it does not know, and a heartbeat does not pass the accept rule of iptables. */
  async #check(): Promise<CheckResult> {
    const { address } = this.#place
    // If ip cannot run, the rules fail too, and report it.
    await Promise.allSettled([provideServerAddress(address), this.diverts && addStableRoute(address)])
    return (await this.#write()) ? 'in-sync' : 'retry'
  }

  /** The table comes first, because it withdraws an address before the bridge releases it. */
  async #write(): Promise<boolean> {
    const { wanted, written } = this.#containers
    if (wanted === null) return true
    const isWhole = this.#frame === null
    try {
      if (this.diverts) await this.#writeTable()
      else await this.#writer.sync((program) => (program === 'nft' ? [] : [() => namesChains(this.#place)]))
      if (wanted !== written) await this.#writeBridge(wanted)
      if (isWhole) this.#writtenGeneration = await nftGeneration()
      this.problem = null
    } catch (error) {
      const problem = inOneLine(error)
      if (problem !== this.problem) this.#log.warn('names-rules', `cannot write the rules for names: ${problem}`)
      this.problem = problem
    }
    return this.problem === null
  }

  /** @throws FlanneletteError */
  async #writeBridge(served: readonly ServedName[]): Promise<void> {
    await Promise.all([this.#guard.write(served), this.diverts && served.length > 0 && allowHairpins(this.#place)])
    this.#containers.written = served
    this.#known = addressesOf(served)
  }

  /** Sends only the elements that have changed, unless the kernel refuses them. @throws FlanneletteError */
  async #writeTable(): Promise<void> {
    const [host, { replicas }, written] = [readHostFacts(), this.#elements, this.#frame]
    const frame = namesTable(this.#place, host, replicas)
    const commands = this.#elements.takeCommands()
    this.#frame = null
    const isChanged = async () =>
      commands === '' || (await Promise.allSettled([loadRuleset(commands)]))[0].status === 'fulfilled'
    if (frame !== written || !(await isChanged())) {
      this.#elements.takeCommands()
      const whole = namesTable(this.#place, host, this.#elements.replicas, this.#elements.all())
      this.#writer.forget()
      await this.#writer.write((program) => (program === 'nft' ? [() => whole] : []))
    }
    this.#frame = frame
  }
}
