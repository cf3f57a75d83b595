// CPU time of two idle daemons that serve a web page: one with the page open, one without a reader.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { watchCpu } from '../../src/lab/bench/machine.ts'
import { Lab } from '../../src/lab/lab.ts'
import { hostFiles } from '../../src/lab/lab-state.ts'
import { WEB_URL_FILE } from '../../src/model/state/file-names.ts'
import { LAB_NAME, ROUNDS, summary } from './rounds.ts'

/** V8 compacts the heap of the start within this time. */
const SETTLE_MS = 30_000
/** Two resync intervals. */
const ROUND_MS = 10_000
/** Reads the event streams that an open page reads. */
const READER = `for (const feed of ['cluster', 'journeys']) {
  fetch(process.argv[1] + feed).then((response) => response.body.pipeTo(new WritableStream()))
}`

async function cpuPercents(pid: number): Promise<number[]> {
  const percents: number[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const read = watchCpu([pid])
    await pause(ROUND_MS)
    const { processSeconds, seconds } = read()
    percents.push((100 * processSeconds) / seconds)
  }
  return percents
}

export async function measureIdle(): Promise<string> {
  const lab = await Lab.up({ name: LAB_NAME, hosts: 2, pods: 1, daemonArguments: ['--web-listen=:9402'] })
  const close = new AbortController()
  try {
    const url = readFileSync(join(hostFiles(LAB_NAME, 'host1').stateDirectory, WEB_URL_FILE), 'utf8').trim()
    const options = { signal: close.signal, timeoutMs: 2 * (SETTLE_MS + ROUNDS * ROUND_MS) }
    const readerFailure = lab.exec('host1', [process.execPath, '-e', READER, url], options).then(({ stderr }) => {
      throw new Error(`the reader of the page has ended: ${stderr}`)
    })
    const measured = pause(SETTLE_MS).then(() =>
      Promise.all([cpuPercents(lab.host('host1').daemonPid!), cpuPercents(lab.host('host2').daemonPid!)]),
    )
    const [open, closed] = await Promise.race([measured, readerFailure])
    return `idle daemon, % of a core: page open ${summary(open)}; page closed ${summary(closed)}`
  } finally {
    close.abort()
    await lab.down()
  }
}
