// A terminal in which `lab tunnel` runs until Ctrl-C.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished } from 'vitest'
import { killGroup } from '../../../src/host/process.ts'

export interface TunnelTerminal {
  /** Resolves with the exit code. */
  readonly ended: Promise<number | null>
  /** Both streams so far. */
  output(): string
  pressCtrlC(): Promise<number | null>
}

/** Resolves when the tunnel forwards. Call inside a test. */
export async function openTunnelTerminal([program, ...words]: readonly string[]): Promise<TunnelTerminal> {
  const child = spawn(program!, words, { detached: true })
  onTestFinished(() => {
    if (child.exitCode === null) killGroup(child)
  })
  const chunks: Buffer[] = []
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => chunks.push(chunk))
  const output = (): string => Buffer.concat(chunks).toString()
  const ended = once(child, 'close').then(([exitCode]) => exitCode)
  await expect.poll(() => output().includes('forwarding on') || child.exitCode !== null).toBe(true)
  expect(output()).toContain('forwarding on')
  const pressCtrlC = (): Promise<number | null> => {
    process.kill(-child.pid!, 'SIGINT')
    return ended
  }
  return { ended, output, pressCtrlC }
}
