// The start time of the installed CNI plugin, against that of Node.js alone.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { mainProgram } from '../../src/base/own-program.ts'
import { run } from '../../src/host/command.ts'
import { ROUNDS, summary } from './rounds.ts'

const STARTS = 10

function timeMs(program: string, words: readonly string[]): number {
  const begunMs = performance.now()
  for (let count = 0; count < STARTS; count++) {
    execFileSync(program, words, { env: { CNI_COMMAND: 'VERSION' }, input: '{}' })
  }
  return performance.now() - begunMs
}

export async function measureCniStart(): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'flannelette-bench-'))
  try {
    const plugin = join(directory, 'flannel')
    await run([process.execPath, mainProgram(), 'install-cni', plugin])
    const ratios = Array.from({ length: ROUNDS }, () => timeMs(plugin, []) / timeMs(process.execPath, ['-e', '0']))
    return `start of the CNI plugin ÷ node -e 0: ${summary(ratios)}`
  } finally {
    rmSync(directory, { recursive: true })
  }
}
