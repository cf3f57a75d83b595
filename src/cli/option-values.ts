// Options of several commands.
import { type Command, InvalidArgumentError, Option } from 'commander'
import { durationMs } from '../base/duration.ts'
import { familyOf } from '../base/ip-family.ts'
import { currentLabHost, type LabContext } from '../lab/lab-state.ts'
import { selectDaemon } from '../model/instances/registry.ts'
import type { LeaseKey } from '../model/lease/lease.ts'
import { parseSubnetList } from '../model/lease/node-word.ts'

/** Returns an option whose default is the first of its choices. */
export function choiceOption(flags: string, about: string, choices: readonly string[]): Option {
  return new Option(flags, about).choices(choices).default(choices[0])
}

export function collect(word: string, earlier: readonly string[] = []): string[] {
  return [...earlier, word]
}

/** Returns the milliseconds of `5` (seconds), `300ms`, `1m30s`. @throws InvalidArgumentError */
export function parseDuration(text: string): number {
  const ms = durationMs(text)
  if (ms === null) throw new InvalidArgumentError('It must be a duration, such as 5, 5s or 2m.')
  return ms
}

/** @throws InvalidArgumentError */
export function wholeNumber(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a whole number.')
}

/**
 * Returns the value of a flag for a file of this node. On a host of a lab the default files are those of the machine,
 * which is another node: `inLab` then replaces the default.
 */
export function nodeFile(command: Command, flag: string, inLab: (context: LabContext) => string): string {
  const context = command.getOptionValueSource(flag) === 'default' ? currentLabHost() : null
  return context === null ? (command.getOptionValue(flag) as string) : inLab(context)
}

/**
 * Returns `--state-dir`, else the directory of the current lab host, else that of this machine's daemon; a line on
 * standard error then lists the other daemons. @throws FlanneletteError
 */
export async function chooseStateDirectory(
  stateDir: string | undefined,
  err = (text: string): void => void process.stderr.write(text),
): Promise<string> {
  const given = stateDir ?? currentLabHost()?.stateDirectory
  if (given !== undefined) return given
  const { stateDirectory, notice } = await selectDaemon()
  if (notice !== '') err(`${notice}\n`)
  return stateDirectory
}

export function parseSubnetFlag(text: string): LeaseKey {
  const subnets = parseSubnetList(text) ?? []
  const families = subnets.map((subnet) => familyOf(subnet.address)).join()
  if (families === 'ipv4' || families === 'ipv4,ipv6') return [subnets[0]!, ...subnets.slice(1)]
  throw new InvalidArgumentError('It must be a subnet, such as 10.244.3.0/24 or 10.244.3.0/24,fd00:10:244:3::/64.')
}
