// `npm run bench:daemon [-- idle|cloud-memory|warm-start|cni-start|status-start]`: what a daemon costs while it idles, and what
// the starts of the daemon, the CNI plugin and `status` cost.

import { EXIT } from '../../src/base/errors.ts'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { Lab } from '../../src/lab/lab.ts'
import { CLOUD_LABS, measureCloudMemory } from './cloud-memory.ts'
import { measureCniStart } from './cni-start.ts'
import { measureIdle } from './idle.ts'
import { LAB_NAME } from './rounds.ts'
import { measureStatusStart } from './status-start.ts'
import { measureWarmStart } from './warm-start.ts'

const MEASURES: Readonly<Record<string, () => Promise<string>>> = {
  idle: measureIdle,
  'cloud-memory': measureCloudMemory,
  'warm-start': measureWarmStart,
  'cni-start': measureCniStart,
  'status-start': measureStatusStart,
}

addSbinToPath()
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, async () => {
    await Promise.allSettled([LAB_NAME, ...CLOUD_LABS].map((name) => Lab.down(name)))
    process.exit(EXIT.interrupted)
  })
}
const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(MEASURES)
if (names.every((name) => Object.hasOwn(MEASURES, name))) {
  for (const name of names) console.log(await MEASURES[name]!())
} else {
  console.error(`usage: npm run bench:daemon [-- ${Object.keys(MEASURES).join('|')}]`)
  process.exitCode = EXIT.usage
}
