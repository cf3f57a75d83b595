// What a release offers may go, or change its default, if an upgrade step of the changelog says so. The step must stand
// in the table "From VERSION" of that release or a later one, and name in backticks what has gone or changed.
// `PREFIX_*` stands for many names.
import { UPGRADE_STEPS } from '../docs/docs-rules.ts'
import { textOf } from '../rules/source-tree.ts'
import { isUpTo, OLDEST_PEER, type Release } from './releases.ts'

/** The parts of a fact that are a value or a type. If they change, the step names what has them. */
const VALUES: readonly RegExp[] = [
  /(?<=^(?:default|exit-code) \S+) .*/,
  /(?<=^export \S+ \S+) \w+$/,
  /(?<=^file \S+) .*/,
  / (?:VALUE|is a \w+|with \d+ required arguments|on (?:first|second))$/,
  /(?: -.*)?: exit code \d+$/,
]

/** Returns the names in a fact, from the most general one to the most specific one. */
function namesIn(fact: string): string[] {
  return VALUES.reduce((rest, value) => rest.replace(value, ''), fact).match(/[\w-]+/g) ?? []
}

/** Returns the first name of a fact that no offered fact has in that place. If only a value differs, that is the last name. */
function changedName(fact: string, offered: readonly string[][]): string {
  const names = namesIn(fact)
  let alike = offered
  for (const [index, name] of names.entries()) {
    alike = alike.filter((other) => other[index] === name)
    if (alike.length === 0) return name
  }
  return names.at(-1)!
}

/** Returns the names that stand in backticks in the steps for an upgrade from a release. */
function namesInSteps(changelog: string, from: Release): string[] {
  const tables = (UPGRADE_STEPS.exec(changelog)?.[0] ?? '').split(/^(?=From \d)/m)
  const applies = (table: string) => isUpTo(from.version, { version: /^From ([\d.]*\d)/.exec(table)?.[1] ?? '0' })
  const steps = tables.filter(applies).join('')
  return (steps.match(/`[^`]+`/g) ?? []).flatMap((code) => code.match(/[\w-]+\*?/g) ?? [])
}

/** Returns a complaint for each promised fact that is missing in `offered`, and that no upgrade step explains. */
export function brokenPromises(
  promised: readonly string[],
  offered: readonly string[],
  from: Release = OLDEST_PEER,
  changelog: string = textOf('CHANGELOG.md'),
): string[] {
  const explained = namesInSteps(changelog, from)
  const isExplained = (name: string): boolean =>
    explained.some((word) => (word.endsWith('*') ? name.startsWith(word.slice(0, -1)) : word === name))
  const present = new Set(offered)
  const offeredNames = offered.map(namesIn)
  return promised
    .filter((fact) => !present.has(fact))
    .map((fact) => ({ fact, name: changedName(fact, offeredNames) }))
    .filter(({ name }) => !isExplained(name))
    .map(({ fact, name }) => `${fact}: no upgrade step from ${from.version} names \`${name}\``)
}
