// The question of `init --same-host` on a real terminal, which `script` provides as `ssh -t` does.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { shellCommand } from '../../../src/base/shell-command.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const PROGRAM = `
const { agreement } = await import('${ROOT}/dist/src/command/confirm.js')
const { interruption } = await import('${ROOT}/dist/src/command/interruption.js')
console.log('result:', await agreement('it asks', false)('Lost?', interruption()).catch((error) => error.message))`
const ASK = shellCommand(process.execPath, '--input-type=module', '-e', PROGRAM.replaceAll('\n', ';'))

async function resultOf(command: string, keys: string): Promise<string | undefined> {
  const terminal = spawn('script', ['-qc', command, '/dev/null'], { env: { ...process.env, SHELL: '/bin/sh' } })
  onTestFinished(() => void terminal.kill())
  let screen = ''
  terminal.stdout.setEncoding('utf8').on('data', (text: string) => {
    screen += text
    if (text.includes('[y/N]')) terminal.stdin.write(keys)
  })
  await once(terminal, 'close')
  return /result: (.*)/.exec(screen)?.[1]
}

test('only a yes lets the command go on', async () => {
  const keys = { endOfInput: '\x04', yes: 'y\n', no: 'n\n', enter: '\n', interrupt: '\x03' }
  const results = Object.entries(keys).map(async ([name, typed]) => [
    name,
    await resultOf(`NO_COLOR=1 exec ${ASK}`, typed),
  ])
  expect(Object.fromEntries(await Promise.all(results))).toEqual({
    endOfInput: 'false',
    yes: 'true',
    no: 'false',
    enter: 'false',
    interrupt: 'false',
  })
})

test('a command whose input is no terminal is refused', async () => {
  expect(await resultOf(`echo y | ${ASK}`, '')).toBe('it asks, and there is no terminal')
})
