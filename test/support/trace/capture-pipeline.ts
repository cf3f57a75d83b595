// Types the command that `trace` prints where the kernel forwards, and ends it as Ctrl-C does.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished } from 'vitest'
import { shellCommand } from '../../../src/base/shell-command.ts'
import { inNamespace } from '../../../src/host/command.ts'
import { flannelette } from '../lab/daemon-under-test.ts'

const WAIT = { timeout: 30_000, interval: 50 }

/** Expects the command in `refusal` to show one ping, which `ping` sends, and a good verdict. Call inside a test. */
export async function expectPipelineShowsPing(refusal: string, namespace: string, ping: () => unknown): Promise<void> {
  const [command] = /tcpdump .* \| flannelette explain.*/.exec(refusal) ?? []
  expect(command, refusal).toBeDefined()
  const script = `flannelette() { exec ${shellCommand(...flannelette())} "$@"; }; ${command}`
  const [program, ...args] = inNamespace(namespace, ['bash', '-c', script])
  const shell = spawn(program!, args, { detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
  const closed = once(shell, 'close')
  onTestFinished(() => {
    if (shell.exitCode === null && shell.signalCode === null) process.kill(-shell.pid!, 'SIGKILL')
  })
  let output = ''
  for (const stream of [shell.stdout, shell.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text
    })
  }
  await expect.poll(() => output, WAIT).toContain('listening on')
  await ping()
  await expect.poll(() => output, WAIT).toContain('echo reply')
  process.kill(-shell.pid!, 'SIGINT')
  await closed
  expect(output).toMatch(/interface \d+ out .* echo request/)
  expect(output).toContain('Verdict: no fault at the capture point')
  // bash ends by the signal only if its last program did.
  expect(shell.signalCode).toBe('SIGINT')
}
