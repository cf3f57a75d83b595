// Keeps the rules of the name service in the kernel: with nft, or else the few that iptables can express.
import { createSocket } from 'node:dgram'
import { systemClock } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import type { Log } from '../../base/log.ts'
import { type CheckResult, Reconciler } from '../../base/reconciler.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { MissingProgramError } from '../../host/command.ts'
import { replaceTable } from '../../host/firewall/nftables.ts'
import { runProgram } from '../../host/firewall/program-failure.ts'
import { type Forms, TableWriter } from '../../host/firewall/table-writer.ts'
import { NAMES_CHAIN, NAMES_TABLE } from '../../host/firewall/verdict/name-service.ts'
import { DNS_PORT, socketTypeOf } from '../dns-transport.ts'
import { addressTest, type NameServerPlace } from '../name-plan.ts'
import { provideServerAddress } from '../server-device.ts'
import { addStableRoute, allowHairpins, readHostFacts } from './host-settings.ts'
import { namesChains } from './iptables-rules.ts'
import { namesTable, type WantedRules } from './nft-rules.ts'

const NO_RULES: WantedRules = { translations: [], holds: [] }

const HEARTBEAT_MS = 1000
/** Heartbeats without an echo after which the rules are written again. The number doubles, in case the firewall drops them. */
const MISSES = { first: 2, most: 64 }
const CHECKS = { retryMs: 1000, intervalMs: 60_000 }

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

export class NameRules {
  /** See `NameReport`. */
  whyNotDiverted: string | null = null
  problem: string | null = null
  readonly #place: NameServerPlace
  readonly #log: Log
  readonly #writer: TableWriter
  readonly #queue = new SerialQueue()
  readonly #checks = new Reconciler({ ...CHECKS, clock: systemClock(), queue: this.#queue, check: () => this.#check() })
  #wanted = NO_RULES
  #heartbeat: NodeJS.Timeout | undefined
  #misses = 0
  /** True if heartbeats have got no echo since the last write. */
  #isLost = false
  #isStopped = false

  constructor(place: NameServerPlace, log: Log) {
    this.#place = place
    this.#log = log
    this.#writer = namesWriter(place.address)
  }

  get diverts(): boolean {
    return this.whyNotDiverted === null
  }

  /** Finds out whether nft and the kernel can divert queries. Changes nothing. */
  async chooseProgram(): Promise<void> {
    const sample = { translations: [{ address: this.#place.address, targets: [this.#place.address] }], holds: [] }
    const input = replaceTable('inet', NAMES_TABLE, namesTable(this.#place, sample, readHostFacts()))
    try {
      await runProgram(['nft', '--check', '-f', '-'], { input })
    } catch (error) {
      this.whyNotDiverted =
        error instanceof MissingProgramError
          ? 'nft is not installed'
          : `the kernel lacks NAT in nf_tables, or conntrack zones (${(error as Error).message})`
    }
  }

  /** Resolves with whether the kernel has the rules; otherwise `problem` says why. */
  write(wanted: WantedRules): Promise<boolean> {
    this.#wanted = wanted
    return this.#queue.run(() => this.#write())
  }

  /**
   * Sends an empty datagram to port 53 of the name server each second. It tells the kernel that the service runs, and it
   * arrives only while the rules exist, so no program has to list them.
   */
  watch(): void {
    this.#checks.kick()
    this.#heartbeat = setInterval(() => this.#beat(), HEARTBEAT_MS)
  }

  /** @throws FlanneletteError `host-command` */
  async provideAddress(): Promise<void> {
    await this.#queue.run(async () => this.#isStopped || provideServerAddress(this.#place.address))
  }

  noteHeartbeat(): void {
    this.#misses = 0
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    clearInterval(this.#heartbeat)
    await this.#checks.stop()
  }

  #beat(): void {
    const misses = this.#misses++
    const isDue = misses % MISSES.most === 0 || Number.isInteger(Math.log2(misses))
    if (misses >= MISSES.first && isDue) {
      this.#isLost = true
      this.#checks.kick()
    }
    // With one socket, conntrack would go on translating after a flush of iptables.
    const socket = createSocket(socketTypeOf(this.#place.address)).unref()
    socket.on('error', () => socket.close()).send('', DNS_PORT, this.#place.address, () => socket.close())
  }

  /** systemd-networkd removes routes that it does not know, and a heartbeat does not pass the accept rule of iptables. */
  async #check(): Promise<CheckResult> {
    const { address } = this.#place
    // If ip cannot run, the rules fail too, and report it.
    await Promise.allSettled([provideServerAddress(address), this.diverts && addStableRoute(address)])
    return (await this.#write()) ? 'in-sync' : 'retry'
  }

  /** The table comes first, because it may withdraw an address. */
  async #write(): Promise<boolean> {
    const isWritten = await this.#writeFirewall()
    const isOwnAddress = addressTest(this.#place.subnets)
    if (this.#wanted.translations.some(({ targets }) => targets.some(isOwnAddress))) await allowHairpins(isOwnAddress)
    return isWritten
  }

  async #writeFirewall(): Promise<boolean> {
    const form = () =>
      this.diverts ? namesTable(this.#place, this.#wanted, readHostFacts()) : namesChains(this.#place)
    const forms: Forms = (program) => ((program === 'nft') === this.diverts ? [form] : [])
    if (this.#isLost && this.diverts) this.#writer.forget()
    this.#isLost = false
    try {
      // The listing of the table changes with each heartbeat.
      await (this.diverts ? this.#writer.write(forms) : this.#writer.sync(forms))
      this.problem = null
    } catch (error) {
      const problem = inOneLine(error)
      if (problem !== this.problem) this.#log.warn('names-rules', `cannot write the rules for names: ${problem}`)
      this.problem = problem
    }
    return this.problem === null
  }
}
