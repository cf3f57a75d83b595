// Commands of our program inside a host of a lab, as an operator runs them, and their JSON output.
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { flannelette } from './daemon-under-test.ts'

/** A step of `ping NODE`. */
interface Step {
  readonly name: string
  readonly verdict: string
  readonly text: string
  readonly next: string
}

/** A finding of `doctor`. */
interface Finding {
  readonly check: string
  readonly severity: string
  readonly message: string
  readonly remedy: string
}

/** Runs `flannelette ARGS -o json` in a host; `json` is its parsed standard output. */
export async function askInHost(lab: Lab, host: string, ...args: string[]) {
  const result = await lab.exec(host, flannelette(...args, '-o', 'json'), { timeoutMs: 60_000 })
  if (result.stdout === '') throw new Error(`exit code ${result.exitCode} without output: ${result.stderr}`)
  return { ...result, json: JSON.parse(result.stdout) }
}

/** Runs `flannelette ping` in a host. */
export async function askPing(lab: Lab, host: string, node: string, ...args: string[]) {
  const { exitCode, json } = await askInHost(lab, host, 'ping', node, ...args)
  const steps: readonly Step[] = json.rungs
  const verdicts = steps.map(({ verdict }) => verdict).join(' ')
  return { exitCode, version: json.version, result: json.result, steps, names: steps.map(({ name }) => name), verdicts }
}

/** Runs `flannelette doctor` in a host. */
export async function askDoctor(lab: Lab, host: string, ...args: string[]) {
  const { exitCode, stderr, json } = await askInHost(lab, host, 'doctor', ...args)
  return { exitCode, stderr, report: json, ...findingsIn(json) }
}

/** The findings of a report: all, the errors, and the names of the checks that found an error or a warning. */
export function findingsIn({ findings }: { readonly findings: readonly Finding[] }) {
  const errors = findings.filter(({ severity }) => severity === 'error')
  const failed = findings.filter(({ severity }) => /error|warning/.test(severity)).map(({ check }) => check)
  return { findings, errors, failed }
}
