// The table of docs/packet-walk.md is that of bench/results/additions.json. Running this file with `-u` writes it again.
import { expect, test } from 'vitest'
import { figureText } from '../src/bench/figures.ts'
import { runFacts } from '../src/bench/report.ts'
import type { BenchEntry } from '../src/bench/result.ts'
import { publishedResult, withBlocks } from './support/docs/benchmarks-page.ts'
import { textOf } from './support/rules/source-tree.ts'

const RESULT = publishedResult('additions')
const TITLES: Readonly<Record<string, string>> = {
  example: 'tunnel.ts',
  engine: '+ a thread that calls the kernel directly, and reuses its buffers',
  batches: '+ many datagrams in each call to the socket',
  polling: '+ up to 64 KiB in each call to the TUN, and polling for a reply (the default)',
  kernel: "the kernel's VXLAN",
}

function rowOf({ contestant, measures }: BenchEntry): string {
  const figures = [measures.tcp!.gbitPerSecond!, measures['udp-64']!.kiloPacketsPerSecond!, measures.rtt!.p50!]
  return `| ${TITLES[contestant]} | ${figures.map(({ median }) => figureText(median)).join(' | ')} |`
}

test('the packet walk has the figures of the result', async () => {
  const entries = RESULT.entries.filter(({ contestant }) => contestant in TITLES)
  expect(entries.map(({ contestant }) => contestant)).toEqual(Object.keys(TITLES))
  const lines = [
    '| tunnel | TCP, Gbit/s | 64-byte UDP, k packets/s | round trip, µs |',
    '|---|---|---|---|',
    ...entries.map(rowOf),
    '',
    ...runFacts(RESULT),
  ]
  const page = withBlocks(textOf('docs/packet-walk.md'), { additions: lines.join('\n') })
  expect(page).toContain(lines[0])
  await expect(page).toMatchFileSnapshot('../docs/packet-walk.md')
})
