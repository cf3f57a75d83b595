// Counts the instructions that a load takes outside the kernel, on both nodes together. Unlike a time, that does not depend on what
// else the machine does.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { median } from '../median.ts'

const REPLAY = fileURLToPath(new URL('./replay.js', import.meta.url))
const IN_NAMESPACE = ['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh']
/** For large copies glibc would use an instruction that callgrind counts once for each byte. */
const VECTOR_COPIES = `GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=${2 ** 20}`
/** replay.ts switches the count on, and ends each slice with a call of getgroups(2). */
const CALLGRIND = [
  'env',
  VECTOR_COPIES,
  'valgrind',
  '--tool=callgrind',
  '--quiet',
  '--instr-atstart=no',
  '--dump-before=*GetGroups*',
]

/** Returns the instructions for each unit of the load. Leaves callgrind's files in `folder`. */
export function countInstructions(clone: string, load: string, folder: string): number {
  const file = join(folder, load)
  // V8 compiles on its only thread, so that each run optimises the same code.
  const node = [process.execPath, '--single-threaded', REPLAY, clone, load]
  const command = [...IN_NAMESPACE, ...CALLGRIND, `--callgrind-out-file=${file}`, ...node]
  const units: number[] = JSON.parse(execFileSync('unshare', command, { encoding: 'utf8' }))
  // The first file has what came before the first slice.
  const instructionsOf = (slice: number): number =>
    Number(/^summary: (\d+)/m.exec(readFileSync(`${file}.${slice + 2}`, 'utf8'))![1])
  return Math.round(median(units.map((count, slice) => instructionsOf(slice) / count)))
}
