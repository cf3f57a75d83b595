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
  return new FlanneletteError('host-command', failure.message, { remedy: remedyFor(argv[0]!, described.stderr) })
}

function remedyFor(program: string, stderr: string): string {
  if (/xtables lock|temporarily unavailable/i.test(stderr)) return 'find the program that holds /run/xtables.lock'
  if (/initialize|not supported|insmod|No such file/i.test(stderr)) {
    return `check that the kernel has the netfilter modules that ${program} needs`
  }
  const name = program === 'nft' ? 'nft' : 'iptables'
  return `use a current ${name}, at least as new as the one that wrote the rules of this host (in a container: a newer image)`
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
