// `npm run bench:daemon [-- idle|warm-start|cni-start|status-start]`: what a daemon costs while it idles, and what
// the starts of the daemon, the CNI plugin and `status` cost.

import { EXIT } from '../../src/base/errors.ts'
import { Lab } from '../../src/lab/lab.ts'
import { measureCniStart } from './cni-start.ts'
import { measureIdle } from './idle.ts'
import { LAB_NAME } from './rounds.ts'
import { measureStatusStart } from './status-start.ts'
import { measureWarmStart } from './warm-start.ts'

const MEASURES: Readonly<Record<string, () => Promise<string>>> = {
  idle: measureIdle,
  'warm-start': measureWarmStart,
  'cni-start': measureCniStart,
  'status-start': measureStatusStart,
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void Lab.down(LAB_NAME).finally(() => process.exit(EXIT.interrupted)))
}
const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(MEASURES)
if (names.every((name) => Object.hasOwn(MEASURES, name))) {
  for (const name of names) console.log(await MEASURES[name]!())
} else {
  console.error(`usage: npm run bench:daemon [-- ${Object.keys(MEASURES).join('|')}]`)
  process.exitCode = EXIT.usage
}
