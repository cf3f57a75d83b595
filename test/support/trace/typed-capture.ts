// Types a command that captures where the kernel forwards, and ends it as Ctrl-C does.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished } from 'vitest'
import { shellCommand } from '../../../src/base/shell-command.ts'
import { inNamespace } from '../../../src/host/command.ts'
import { printedSteps, runSteps } from '../commands/remedy-steps.ts'
import { flannelette } from '../lab/daemon-under-test.ts'

/** Expects the command in `refusal` to show one ping, which `ping` sends, and a good verdict. Call inside a test. */
export async function expectRemedyShowsPing(
  refusal: string,
  namespace: string,
  ping: () => unknown,
  commandLine = flannelette(),
): Promise<void> {
  await runSteps(printedSteps(refusal), async (command) => {
    const { output } = await typeCapture(command, namespace, ping, {
      start: 'tracing the',
      result: ': ok',
      commandLine,
    })
    expect(output).toMatch(/CONNECTION.* ping [^\n]* ok/s)
  })
}

/** Calls `send` when the command has printed `start`, and ends the command when it has printed `result`. */
export async function typeCapture(
  command: string,
  namespace: string,
  send: () => unknown,
  { start, result, commandLine = flannelette() }: { start: string; result: string; commandLine?: readonly string[] },
) {
  const script = `flannelette() { exec ${shellCommand(...commandLine)} "$@"; }; ${command}`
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
  await expect.poll(() => output).toContain(start)
  await send()
  await expect.poll(() => output).toContain(result)
  process.kill(-shell.pid!, 'SIGINT')
  await closed
  return { output, signal: shell.signalCode }
}
