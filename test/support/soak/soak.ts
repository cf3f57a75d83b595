// A soak: rounds of random events on a network with more hosts than subnets, each followed by a calm period and the checks.
// test/README.md describes it.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { GrowthCheck, healthProblems, holderProblems, type Observation, settlingProblems } from './checks.ts'
import { LEAVE, playEvents, restart } from './events.ts'
import { observe } from './observe.ts'
import { awaitNoProblem } from './patience.ts'
import { type Absence, type BadConfig, eventInWords, planSoak, type Round, SUBNET_COUNT, WITNESS } from './plan.ts'
import type { SoakHost } from './soak-host.ts'
import { type SoakBackend, SoakNetwork } from './soak-network.ts'
import { expectRingOfTransfers, startLongTransfer } from './transfers.ts'

export interface SoakSettings {
  readonly seed: number
  readonly minutes: number
  readonly backend: SoakBackend
}

/** Lines of each daemon's log that a failure prints. */
const LOG_LINES = 12

/** Call inside a test. `print` receives each line of the journal. @throws Error with seed and events if a check fails */
export async function runSoak({ seed, minutes, backend }: SoakSettings, print: (line: string) => void): Promise<void> {
  const directory = temporaryDirectory()
  const journal: string[] = []
  const note = (text: string) => {
    const line = `${new Date().toISOString().slice(11, 19)} ${text}`
    journal.push(line)
    print(line)
  }
  const network = await SoakNetwork.build(backend, directory)
  try {
    await new Soak(network, note).run(planSoak(seed, minutes))
  } catch (cause) {
    // The runner removes the temporary folder of a run.
    const kept = mkdtempSync('/var/tmp/flannelette-soak-')
    spawnSync('cp', ['-a', `${directory}/.`, kept])
    const report = [
      `the soak with seed ${seed} and backend ${backend} has failed: ${(cause as Error).message}`,
      ...journal,
      ...network.hosts.flatMap((host) => [`the end of ${host.logFile}:`, ...logOf(host).slice(-LOG_LINES)]),
      `${kept} has a copy of ${directory}`,
    ]
    throw new Error(report.join('\n'), { cause })
  }
}

class Soak {
  readonly #network: SoakNetwork
  readonly #witness: SoakHost
  readonly #note: (text: string) => void
  readonly #growth = new GrowthCheck()
  /** The hosts that were ready at the last check. */
  #ready: readonly SoakHost[] = []
  #comeBack: (() => void | Promise<void>) | null = null

  constructor(network: SoakNetwork, note: (text: string) => void) {
    this.#network = network
    this.#witness = network.host(WITNESS)
    this.#note = note
  }

  async run(rounds: readonly Round[]): Promise<void> {
    const { hosts } = this.#network
    // The last host starts when the network is full, so the witness is sure to have a subnet.
    for (const { service } of hosts.slice(0, SUBNET_COUNT)) service.start()
    await this.#awaitCalm({ kind: 'stopped', host: hosts.length })
    hosts.at(-1)!.service.start()
    for (const [index, round] of rounds.entries()) {
      this.#note(`round ${index + 1} of ${rounds.length}`)
      await this.#play(round, index)
    }
  }

  async #play({ absence, badConfig, events, seconds }: Round, index: number): Promise<void> {
    const network = this.#network
    const calm = delay(seconds * 1000)
    if (this.#comeBack !== null) this.#note('event: the absent host returns')
    await this.#comeBack?.()
    this.#comeBack = null
    const absent = absence === null ? null : network.host(absence.host)
    const receivers = this.#ready.filter((host) => host !== this.#witness && host !== absent)
    const receiver = receivers[index % receivers.length]!
    const endTransfer = events.length === 0 ? null : await startLongTransfer(this.#witness, receiver, seconds)
    if (badConfig !== null) await this.#tryBadConfig(badConfig)
    if (absence !== null) {
      this.#note(`event: host${absence.host} is ${absence.kind} for this round`)
      this.#comeBack = await LEAVE[absence.kind](network.host(absence.host), network)
    }
    await playEvents(network, events, (event) => this.#note(`event: ${eventInWords(event)}`))
    await calm

    const observation = await this.#awaitCalm(absence)
    const isTransferChecked = await endTransfer?.(this.#ready)
    if (isTransferChecked === false) this.#note(`the pod of ${receiver.name} is gone, and its transfer with it`)
    await expectRingOfTransfers(this.#ready)
    this.#growth.remember(observation)
    this.#note(`passed: ${summaryOf(observation)}`)
  }

  /** The node must forward again with the config that last worked, and say that it does. */
  async #tryBadConfig({ kind, host: planned }: BadConfig): Promise<void> {
    const network = this.#network
    this.#note(`event: bad-config ${kind} host${planned}`)
    const candidates = [...network.hosts.slice(planned - 1), ...network.hosts.slice(WITNESS)]
    const host = candidates.find((candidate) => this.#ready.includes(candidate))!
    await network.writeBadConfig(kind)
    await restart(host, 'SIGTERM')
    await awaitNoProblem(this.#note, async () => {
      const status = await host.status()
      const saysSo = status?.conditions?.some(({ code }) => code === 'config-changed' || code === 'change-failed')
      if (saysSo && status?.health?.ready && (await host.podReaches(this.#witness.pod!.address))) return []
      return [{ check: 'settled', text: `${host.name} has not gone back to the config that worked` }]
    })
    await network.writeGoodConfig()
  }

  /** Resolves with the first observation that passes all checks. */
  async #awaitCalm(absence: Absence | null): Promise<Observation> {
    let seen!: Observation
    const restarted = new Set<string>()
    await awaitNoProblem(this.#note, async () => {
      seen = await observe(this.#network, absence)
      this.#refuseCrashes()
      this.#refuseFalseClones()
      for (const { name, says } of seen.hosts) {
        if (!says?.conditions.includes('change-failed') || restarted.has(name)) continue
        if (await this.#repeatInterruptedChange(name)) restarted.add(name)
      }
      const growth = this.#growth.problems(seen)
      return [...holderProblems(seen), ...healthProblems(seen), ...settlingProblems(seen), ...growth]
    })
    const names = seen.hosts.filter(({ says }) => says?.state === 'ready').map(({ name }) => name)
    this.#ready = this.#network.hosts.filter(({ name }) => names.includes(name))
    return seen
  }

  /**
   * A daemon that an event kills while it tries a change looks like one that the change has crashed, so its successor rolls
   * back. This follows the remedy that the node prints. Resolves with false if the change has failed for another reason.
   */
  async #repeatInterruptedChange(name: string): Promise<boolean> {
    const host = this.#network.hosts.find((candidate) => candidate.name === name)!
    const conditions = (await host.status())?.conditions ?? []
    if (!conditions.some(({ message }) => message.includes('the daemon ended while it tried the change'))) return false
    this.#note(`${name} was killed while it tried a change, and is restarted`)
    await restart(host, 'SIGTERM')
    return true
  }

  /** The service hides a crash from all other checks, because it starts the daemon again. */
  #refuseCrashes(): void {
    for (const { crash } of this.#network.store.members) {
      if (crash !== null) throw new Error(crash)
    }
    if (this.#witness.service.starts > 1) throw new Error(`the daemon of ${this.#witness.name} has ended`)
    for (const host of this.#network.hosts) {
      const crash = host.service.crashes[0] ?? logOf(host).find((line) => /^\s+at .*:\d+/.test(line))
      if (crash !== undefined) throw new Error(`a daemon of ${host.name} has crashed: ${crash.trim()}`)
    }
  }

  /** No host of a soak is a clone. One that takes itself for a clone works with another subnet, so no other check fails. */
  #refuseFalseClones(): void {
    for (const host of this.#network.hosts) {
      const line = logOf(host).find((text) => text.includes('has the state of another node'))
      if (line !== undefined) throw new Error(`${host.name} has taken itself for a clone: ${line}`)
    }
  }
}

function logOf({ logFile }: SoakHost): string[] {
  return existsSync(logFile) ? readFileSync(logFile, 'utf8').trimEnd().split('\n') : []
}

function summaryOf({ hosts }: Observation): string {
  const subnets = hosts.map(
    ({ name, subnet, isCutOff }) => `${name} ${subnet ?? 'waits'}${isCutOff ? ' (cut off)' : ''}`,
  )
  const { name, processes } = hosts[WITNESS - 1]!
  const memoryMib = processes.reduce((sum, usage) => sum + usage.memoryMib, 0)
  const descriptors = processes.reduce((sum, usage) => sum + usage.descriptors, 0)
  return `${subnets.join(', ')}; ${name} uses ${memoryMib} MiB and ${descriptors} descriptors`
}
