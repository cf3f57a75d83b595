// Commands of the config as processes: their words, their output, their end.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import {
  type CommandRun,
  killRunningCommands,
  runConfigured,
  wordsOfCommand,
} from '../../../../../src/daemon/backend/extension/configured-command.ts'
import { hasEnded } from '../../../../../src/host/process.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { until } from '../../../../support/until.ts'

const RUN: CommandRun = { variables: {}, environment: { PATH: process.env.PATH }, input: '\n', limitMs: 10_000 }

test.each([
  ['a  b\tc\nd', ['a', 'b', 'c', 'd']],
  [`$A \${A} x\${A}y $A_B`, ['1 2', '1 2', 'x1 2y', '']],
  ['$$ $ ${ a$', ['$$', '$', '${', 'a$']],
  ['"a b" ; c && d', ['"a', 'b"', ';', 'c', '&&', 'd']],
])('%j is split into words as in flannel', (text, words) => {
  expect(wordsOfCommand(text, { A: '1 2' })).toEqual(words)
})

test('a value never becomes another word, an option or a command', async () => {
  const evil = '-x $(touch /tmp/never); a b'
  const text = 'printf [%s]\\n $EVIL end'
  expect(await runConfigured({ text, shell: false }, { ...RUN, variables: { EVIL: evil } })).toEqual({
    output: `[${evil}]\n[end]`,
    failure: null,
  })
  expect(existsSync('/tmp/never')).toBe(false)
})

test('a shell reads the text unchanged, and values are in its environment', async () => {
  const run = { ...RUN, variables: { SUBNET: '10.5.2.0/24' }, input: 'of the peer\n' }
  const text = 'read -r line; echo "$SUBNET: $line" | tr a-z A-Z; echo done >&2'
  const { output, failure } = await runConfigured({ text, shell: true }, run)
  expect(failure).toBeNull()
  expect(output.split('\n').sort()).toEqual(['10.5.2.0/24: OF THE PEER', 'done'])
})

test.each([
  ['false', 'exit code 1'],
  ['/nonexistent/program', 'the program /nonexistent/program is missing'],
  ['/etc/passwd', '/etc/passwd may not be run'],
])('the failure of %s is described', async (text, failure) => {
  expect(await runConfigured({ text, shell: false }, RUN)).toMatchObject({ failure })
})

test('a command that does not end is killed at its time limit, with the processes that it has started', async () => {
  // Long enough for the shell to start on a busy machine.
  const limitMs = 3000
  const text = 'sleep infinity & echo $!; sleep infinity'
  const { output, failure } = await runConfigured({ text, shell: true }, { ...RUN, limitMs })
  expect({ output, failure }).toEqual({
    output: expect.stringMatching(/^\d+$/),
    failure: 'did not exit within 3 s, killed',
  })
  await expect.poll(() => hasEnded(Number(output))).toBe(true)
})

test('a process that a command leaves running does not delay its outcome, and is not killed', async () => {
  // Waiting for it would take until the time limit.
  const { output, failure } = await runConfigured({ text: 'sleep 60 & echo $!', shell: true }, RUN)
  expect(failure).toBeNull()
  process.kill(Number(output), 'SIGKILL')
})

test('a command ends with the process that runs it', async () => {
  const pidFile = join(temporaryDirectory(), 'pid')
  const end = runConfigured({ text: `sleep 60 & echo $! >${pidFile}; sleep 60`, shell: true }, RUN)
  const pid = Number(await until(() => readFileSync(pidFile, 'utf8')))
  expect(process.listeners('exit')).toContain(killRunningCommands)
  killRunningCommands()
  expect(await end).toMatchObject({ failure: 'killed by SIGKILL (9)' })
  await expect.poll(() => hasEnded(pid)).toBe(true)
})

test('truncated output is marked', async () => {
  const text = 'head -c 70000 /dev/zero | tr "\\0" y'
  const { output, ...rest } = await runConfigured({ text, shell: true }, RUN)
  expect([output.length, rest]).toEqual([65_536, { failure: null, isTruncated: true }])
})

test.each([
  ['a NUL character', 'echo a\u0000b', {}],
  ['more characters than the kernel accepts', `echo ${'x'.repeat(3_000_000)}`, {}],
  ['a variable longer than the kernel accepts', 'echo', { LONG: 'x'.repeat(3_000_000) }],
])('a command with %s fails, and nothing else does', async (_, text, variables) => {
  const { failure } = await runConfigured({ text, shell: false }, { ...RUN, variables })
  expect(failure).toMatch(/^echo could not be started: .{1,200}$/)
})
