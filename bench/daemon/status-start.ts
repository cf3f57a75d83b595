// The CPU time of `flannelette status` on a running node, against that of Node.js alone and of the build in the dist
// directory that OLDER_BUILD names. The programs take turns, because the speed of a machine drifts.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { mainProgram } from '../../src/base/own-program.ts'
import { Lab } from '../../src/lab/lab.ts'
import { hostFiles } from '../../src/lab/lab-state.ts'
import { LAB_NAME, ROUNDS, summary } from './rounds.ts'

/** Starts in a round. The kernel reports CPU time in ticks of 10 ms. */
const STARTS = 10

/** Returns the user and system time of the ended children of this process: cutime and cstime of proc(5). */
export function childTicks(): number {
  const fields = readFileSync('/proc/self/stat', 'utf8').replace(/.*\) /s, '').split(' ')
  return Number(fields[13]) + Number(fields[14])
}

function ticksOf(words: readonly string[]): number {
  const before = childTicks()
  // Without an environment: NODE_OPTIONS and NODE_EXTRA_CA_CERTS add their own cost to each start.
  for (let count = 0; count < STARTS; count++) execFileSync(process.execPath, words, { env: {} })
  return childTicks() - before
}

export async function measureStatusStart(): Promise<string> {
  const { stateDirectory } = hostFiles(LAB_NAME, 'host1')
  const statusOf = (dist: string) => [join(dist, 'src/launcher.cjs'), 'status', '--state-dir', stateDirectory]
  const own = statusOf(dirname(dirname(mainProgram())))
  const baselines = new Map([['node -e 0', ['-e', '0']]])
  if (process.env.OLDER_BUILD) baselines.set('that of OLDER_BUILD', statusOf(process.env.OLDER_BUILD))
  const lab = await Lab.up({ name: LAB_NAME, hosts: 2, pods: 1, direct: true })
  try {
    const lines = [...baselines].map(([name, words]) => {
      const ratios = Array.from({ length: ROUNDS }, () => ticksOf(own) / ticksOf(words))
      return `CPU time of status ÷ ${name}: ${summary(ratios)}`
    })
    return lines.join('\n')
  } finally {
    await lab.down()
  }
}
