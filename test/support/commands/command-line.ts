// Runs command lines inside the test process.
import { main, program } from '../../../src/main.ts'

/** Runs `flannelette ARGV…`; resolves with the exit code and the text of both streams. */
export async function runMain(...argv: string[]) {
  const out: string[] = []
  const err: string[] = []
  const code = await main(argv, { out: (text) => out.push(text), err: (text) => err.push(text) })
  return { code, out: out.join(''), err: err.join('') }
}

/** Returns new instances of the commands that `argv` needs, by default of all, the root first; they print nothing. */
export async function commandTree(argv: readonly string[] = []) {
  return (await program({ out: () => {}, err: () => {} }, () => {}, argv)).tree
}
