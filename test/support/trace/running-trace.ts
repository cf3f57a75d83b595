// Runs `flannelette trace` as a process, while a test sends packets.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished } from 'vitest'
import { inNamespace } from '../../../src/host/command.ts'
import type { PacketLine } from '../../../src/tools/trace/journey/json-lines.ts'
import { flannelette } from '../lab/daemon-under-test.ts'
import { expectValidLine } from './traced-pair.ts'

/** Resolves when the command records or has ended. `words` are separated by blanks. */
export async function startTrace(words: string, namespace?: string, encoding: BufferEncoding = 'utf8') {
  const [program, ...args] = inNamespace(namespace, flannelette('trace', ...words.split(' ')))
  const child = spawn(program!, args, {
    env: { ...process.env, LC_ALL: 'C.UTF-8', NO_COLOR: '1', FORCE_COLOR: undefined, COLUMNS: '' },
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const)
    child[name].setEncoding(encoding).on('data', (text) => (output[name] += text))
  const ended = once(child, 'close').then(([exitCode]) => ({ ...output, exitCode: exitCode as number }))
  await expect.poll(() => /^tracing /m.test(output.stderr) || child.exitCode !== null).toBe(true)
  return { child, output, ended }
}

/** Returns the result of a command that ends by itself, after `send` if that is given. */
export async function traceResult(words: string, send?: () => Promise<unknown>, namespace?: string) {
  const { ended } = await startTrace(words, namespace)
  await send?.()
  return ended
}

/** Checks each line against the schema; returns the packets in order of time. */
export function packetLines({ stdout }: { readonly stdout: string }): PacketLine[] {
  const lines = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  for (const line of lines) expectValidLine(line)
  return lines.filter(({ type }) => type === 'packet').sort((a, b) => a.time.localeCompare(b.time))
}

/**
 * Returns a bash script that causes 50 MB of records, and fails if a ping is lost. Each ping is 44 fragments in each
 * direction. One is under way at a time, so that no queue overflows on a slow machine.
 */
export function largePings(address: string): string {
  return `for _ in {1..200}; do ping -q -s 62000 -c 1 -W 30 ${address} >/dev/null || exit 1; done`
}
