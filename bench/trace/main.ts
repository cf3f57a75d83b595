// `npm run bench:part -- trace`: what `trace --connections` costs a busy node and sees of it, and `explain` beside tshark.
// The arguments select parts: short, long, kernel, userspace, explain.

import { addSbinToPath } from '../../src/host/search-path.ts'
import { SHORT_CONNECTIONS, withBusyLab } from './busy-lab.ts'
import { measureExplain } from './explain-cost.ts'
import { measureLiveTrace } from './live-cost.ts'
import { measureAtServer } from './server-cost.ts'

const interruption = new AbortController()
const PARTS: Readonly<Record<string, () => Promise<Record<string, string>>>> = {
  short: () =>
    withBusyLab(
      'kernel',
      interruption.signal,
      (lab) => measureAtServer(lab, ['table', 'text', 'json']),
      SHORT_CONNECTIONS,
    ),
  long: () => withBusyLab('kernel', interruption.signal, (lab) => measureAtServer(lab, ['table'])),
  kernel: () => withBusyLab('kernel', interruption.signal, measureLiveTrace),
  userspace: () => withBusyLab('ours', interruption.signal, measureLiveTrace),
  explain: () => withBusyLab('kernel', interruption.signal, measureExplain),
}

addSbinToPath()
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => interruption.abort())
console.log('| part | measure | result |\n|---|---|---|')
for (const part of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PARTS)) {
  const measurePart = PARTS[part]
  if (measurePart === undefined) throw new Error(`there is no part ${part}; use ${Object.keys(PARTS).join(', ')}`)
  for (const [measure, result] of Object.entries(await measurePart()))
    console.log(`| ${part} | ${measure} | ${result} |`)
}
