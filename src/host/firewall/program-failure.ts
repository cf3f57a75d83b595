// Failures of nft and iptables, each with its remedy. Their commonest cause is a program that is older than the one
// that wrote the host's rules, as in a container image.
import { constants } from 'node:os'
import { FlanneletteError } from '../../base/errors.ts'
import { attempt, type CommandOptions, type CommandResult, commandFailure } from '../command.ts'

/** Shells and {@link attempt} add the number of a fatal signal to this exit code. */
const SIGNALLED = 128
const CRASHES = ['SIGSEGV', 'SIGABRT', 'SIGBUS', 'SIGILL', 'SIGFPE'] as const

/** Returns the error for a firewall program that has failed. */
export function programFailure(argv: readonly string[], result: CommandResult, namespace?: string): FlanneletteError {
  const signal = CRASHES.find((name) => SIGNALLED + constants.signals[name] === result.exitCode)
  const described = signal === undefined ? result : { ...result, stderr: `the program crashed (${signal})` }
  const failure = commandFailure(argv, described, namespace)
  if (failure.remedy !== '' || failure.code !== 'host-command') return failure
  if (isRefusal(described.stderr)) return new KernelRefusal(argv, failure.message, described.stderr)
  return new FlanneletteError('host-command', failure.message, { remedy: remedyFor(argv[0]!, described.stderr) })
}

/** The kernel lacks a table, a match or a target that a program has asked for. */
export class KernelRefusal extends FlanneletteError {
  /** False if the program failed before it passed any rule to the kernel, so that other rules would fail too. */
  readonly concernsRules: boolean

  constructor(argv: readonly string[], message: string, stderr: string) {
    const program = argv[0]!
    super('host-command', message, { remedy: `Check that the kernel has the netfilter modules that ${program} needs.` })
    this.concernsRules = program.endsWith('-restore') && !/initialize/i.test(stderr)
  }
}

/** The programs have no exit code for a missing module, and each version has other words. */
const REFUSALS = [
  /initiali[sz]|insmod|not supported|No such file|does not exist|Invalid argument/i,
  /line \d+ failed|No chain\/target\/match|unknown option "--/,
]

function isRefusal(stderr: string): boolean {
  return !/xtables.lock/.test(stderr) && REFUSALS.some((pattern) => pattern.test(stderr))
}

/** Returns whether nft or iptables-nft has failed because the kernel has no netlink for netfilter, or no nf_tables behind it. */
export function lacksNfTables(output: string): boolean {
  return /Protocol not supported|(generation id|cache initialization failed|from kernel): Invalid argument/.test(output)
}

function remedyFor(program: string, stderr: string): string {
  if (/xtables lock|temporarily unavailable/i.test(stderr)) return 'Find the program that holds /run/xtables.lock.'
  const name = program === 'nft' ? 'nft' : 'iptables'
  return `Use a current ${name}, at least as new as the one that wrote this host's rules. In a container, use a newer image.`
}

/**
 * Runs a firewall program that must succeed and returns its standard output.
 * @throws FlanneletteError `host-command`, `not-permitted`
 */
export async function runProgram(argv: readonly string[], options: CommandOptions = {}): Promise<string> {
  const result = await attempt(argv, options)
  if (result.exitCode !== 0) throw programFailure(argv, result, options.namespace)
  return result.stdout
}
