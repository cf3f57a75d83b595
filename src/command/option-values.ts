// Options of several commands.
import { InvalidArgumentError, Option } from 'commander'
import { durationMs } from '../base/duration.ts'
import { familyOf } from '../base/ip-family.ts'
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

export function parseSubnetFlag(text: string): LeaseKey {
  const subnets = parseSubnetList(text) ?? []
  const families = subnets.map((subnet) => familyOf(subnet.address)).join()
  if (families === 'ipv4' || families === 'ipv4,ipv6') return [subnets[0]!, ...subnets.slice(1)]
  throw new InvalidArgumentError('It must be a subnet, such as 10.244.3.0/24 or 10.244.3.0/24,fd00:10:244:3::/64.')
}
