// Where the releases contradict each other, the later one stands. Each such fact of version 0.1.0 is listed here with the
// words by which the upgrade steps of the changelog name it.
import { UPGRADE_STEPS } from '../docs/docs-rules.ts'
import { textOf } from '../rules/source-tree.ts'
import { RELEASE_0_1_0, type Release } from './releases.ts'

/** `$1` in the words is the first group of the pattern. */
const SUPERSEDED: readonly (readonly [fact: RegExp, words: string])[] = [
  [/^(?:alert|log-event) (\S+)$/, '`$1`'],
  [/^(lab (?:ping|heal)) .*-o json: (?:\[\]| is a list).*/, '`$1 -o json`'],
]

/** Defaults that have changed, each with the words by which the upgrade steps say how to keep the old one. */
const CHANGED_DEFAULTS: Readonly<Record<string, string>> = {
  'default --tunnel-gso false': '`--tunnel-gso=false`',
  'default --busy-poll 0': '`--busy-poll 0`',
}
/** Defaults that were shown wrongly: without the flag, the last release behaves as `auto` does. */
const CORRECTED_DEFAULTS = ['default --source-ports 16', 'default --peer-keepalive 0']

/** Returns the facts of a release that are missing in `offered`, and that no upgrade step explains. */
export function brokenPromises(release: Release, promised: readonly string[], offered: readonly string[]): string[] {
  const steps = UPGRADE_STEPS.exec(textOf('CHANGELOG.md'))?.[0] ?? ''
  const isExplained = (fact: string) =>
    fact in CHANGED_DEFAULTS
      ? steps.includes(CHANGED_DEFAULTS[fact]!)
      : release === RELEASE_0_1_0 &&
        SUPERSEDED.some(([pattern, words]) => pattern.test(fact) && steps.includes(fact.replace(pattern, words)))
  const present = new Set([...offered, ...CORRECTED_DEFAULTS])
  return promised.filter((fact) => !present.has(fact) && !isExplained(fact))
}
