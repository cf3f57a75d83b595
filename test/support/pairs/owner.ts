// The owner of the hosts in the test of all pairs, who types what flannelette prints, and knows no cure.
import { FIRST_HOST, type Step } from '../../../src/base/remedy.ts'
import { printedSteps, runSteps, type Shell } from '../commands/remedy-steps.ts'
import { managerSteps } from '../package/managed-hosts.ts'
import type { SiteHost } from './site-host.ts'

/** What the owner chooses where a step leaves the choice. */
const OWN_CHOICES = { PORT: '51830' }
/** The conditions of steps that hold in all these networks. A step with another condition is not for them. */
const TRUE_CONDITION = /^If the (store is etcd|test fails),/
const CONDITION = /^(If|Unless|Otherwise|Or)\b/
/** These commands only show something, and their exit code is a verdict. */
const DIAGNOSTIC = /^(flannelette (doctor|ping|why|status|trace|nodes)|journalctl|ss|wg show)\b/
const SETUP = /^flannelette (init|join)\b/

interface Finding {
  readonly severity: string
  readonly check: string
  readonly message: string
  readonly remedy: string | null
  readonly steps?: readonly Step[]
  readonly explainedBy?: string
}

export interface Verdict {
  readonly host: SiteHost
  readonly exitCode: number
  readonly problems: readonly Finding[]
}

function isRuledOut({ text }: Step): boolean {
  return CONDITION.test(text) && !TRUE_CONDITION.test(text)
}

/** A step that speaks of "this command" carries out the sentence before it, and shares its condition. */
function appliesHere(step: Step, index: number, steps: readonly Step[]): boolean {
  if (step.command === undefined || DIAGNOSTIC.test(step.command) || isRuledOut(step)) return false
  const previous = steps[index - 1]
  const continuesPrevious = previous !== undefined && previous.command === undefined && /this command/.test(step.text)
  return !(continuesPrevious && isRuledOut(previous))
}

/** Printed text shows a placeholder only by its capitals. */
function withPlaceholderMark(step: Step): Step {
  return /\bPORT\b/.test(step.command!) ? { ...step, hasPlaceholder: true } : step
}

export class Owner {
  /** All that was typed and printed, for the report of a failure. */
  readonly transcript: string[] = []
  readonly #startMs = performance.now()
  readonly #hosts: readonly SiteHost[]
  readonly #followed = new Set<string>()

  /** @param hosts the first host first */
  constructor(hosts: readonly SiteHost[]) {
    this.#hosts = hosts
  }

  note(text: string): void {
    this.transcript.push(`[${Math.round((performance.now() - this.#startMs) / 1000)} s] ${text}`)
  }

  async attempt(host: SiteHost, command: string): Promise<{ exitCode: number; printed: string }> {
    const { exitCode, stdout: printed } = await host.machine.attempt(`exec 2>&1\n${command}`)
    this.note(`${host.name}# ${command.trim()}\n${printed}${exitCode === 0 ? '' : `exit code ${exitCode}`}`.trim())
    return { exitCode, printed }
  }

  /**
   * Types a command of the manual, and the firewall rules that it prints. If the command fails, follows its steps and tries
   * once more. Resolves with the output of the last try.
   */
  async type(host: SiteHost, command: string): Promise<string> {
    const first = await this.attempt(host, command)
    const printed = first.exitCode === 0 ? first.printed : await this.#tryAgain(host, command, first.printed)
    await this.#follow(host, managerSteps(printed))
    return printed
  }

  /** A step may have the corrected command. */
  async #tryAgain(host: SiteHost, command: string, refusal: string): Promise<string> {
    const advice = printedSteps(refusal).filter(appliesHere).map(withPlaceholderMark)
    const corrected = advice.find((step) => SETUP.test(step.command!) && step.host === undefined)
    const repairs = advice.filter((step) => step !== corrected)
    await this.#follow(host, repairs)
    const shell: Shell = (line) => this.#run(host, line)
    const [printed] = await runSteps([corrected ?? { text: '', command }], shell, { fill: OWN_CHOICES })
    return String(printed)
  }

  async askDoctor(host: SiteHost): Promise<Verdict> {
    const { exitCode, stdout, stderr } = await host.machine.attempt('flannelette doctor --peers --strict --json')
    if (!stdout.includes('"findings"')) throw new Error(`doctor gives no verdict on ${host.name}: ${stdout}${stderr}`)
    const findings: Finding[] = JSON.parse(stdout).findings
    const problems = findings.filter(({ severity }) => severity !== 'ok' && severity !== 'note')
    const lines = problems.map(({ check, message, remedy }) => `\n  ${check}: ${message}\n    → ${remedy}`)
    this.note(`doctor on ${host.name} exits with code ${exitCode}${lines.join('')}`)
    return { host, exitCode, problems }
  }

  /** Runs the remedies that doctor shows: it hides those of an effect of another error. Resolves with whether any was new. */
  async followDoctor({ host, problems }: Verdict): Promise<boolean> {
    const known = this.#followed.size
    for (const { steps = [], explainedBy } of problems) {
      if (explainedBy === undefined) await this.#follow(host, steps.filter(appliesHere))
    }
    return this.#followed.size > known
  }

  /** Runs a remedy once, however often it is printed. A step may itself print firewall rules. */
  async #follow(here: SiteHost, steps: readonly Step[]): Promise<void> {
    const key = JSON.stringify([here.name, steps.map(({ host, command }) => [host, command])])
    if (steps.length === 0 || this.#followed.has(key)) return
    this.#followed.add(key)
    const shellOn =
      (host: SiteHost): Shell =>
      async (line) =>
        this.#follow(host, managerSteps(await this.#run(host, line)))
    const hosts = steps.flatMap(({ host }) => (host === undefined ? [] : [[host, shellOn(this.#hostCalled(host))]]))
    await runSteps(steps, shellOn(here), { hosts: Object.fromEntries(hosts), fill: OWN_CHOICES })
  }

  #hostCalled(words: string): SiteHost {
    if (words === FIRST_HOST) return this.#hosts[0]!
    const [host, ...others] = this.#hosts.filter(({ name, outlet }) => [name, outlet.publicAddress].includes(words))
    if (host === undefined || others.length > 0) throw new Error(`the owner cannot tell which host "${words}" is`)
    return host
  }

  async #run(host: SiteHost, command: string): Promise<string> {
    const { exitCode, printed } = await this.attempt(host, command)
    if (exitCode !== 0) throw new Error(`this fails on ${host.name}: ${command}\n${printed}`)
    return printed
  }
}
