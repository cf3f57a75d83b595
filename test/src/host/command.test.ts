// Programs of the host: input, exit codes, and how their failures are reported and classified.
import { writeFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { describe, expect, test } from 'vitest'
import { FlanneletteError } from '../../../src/base/errors.ts'
import { remedyText } from '../../../src/base/remedy.ts'
import { runConfigured } from '../../../src/daemon/backend/extension/configured-command.ts'
import {
  attempt,
  endingWithParent,
  firstLine,
  hostFailureOf,
  inNamespace,
  parseToolJson,
  run,
  TimeLimitError,
} from '../../../src/host/command.ts'
import { showJson } from '../../../src/host/ip.ts'
import { exhaustFiles, temporaryPath } from '../../support/host/this-process.ts'

const failureOf = (work: Promise<unknown>) => work.then(() => null, hostFailureOf)

test('a program that is missing is named', async () => {
  temporaryPath()
  expect(await failureOf(showJson('ip', ['route', 'show']))).toEqual({
    failure: 'program-missing',
    program: 'ip',
    cause: 'the program `ip` is missing',
  })
})

test('a program that is not executable is not reported as missing', async () => {
  writeFileSync(`${temporaryPath()}/ip`, '#!/bin/sh\n', { mode: 0o600 })
  expect(await failureOf(run(['ip', 'route']))).toMatchObject({ failure: 'not-permitted', program: null })
})

test('EMFILE is recognised, also as the cause of another error', () => {
  const error = Object.assign(new Error('EMFILE: too many open files'), { code: 'EMFILE' })
  expect(hostFailureOf(error)).toEqual({ failure: 'files-exhausted', program: null, cause: error.message })
  const behind = new FlanneletteError('host-command', '`ip route` could not run', { cause: error })
  expect(hostFailureOf(behind)).toMatchObject({ failure: 'files-exhausted', cause: '`ip route` could not run' })
})

test('any other error is reported with its message', async () => {
  const missing = await failureOf(readFile('/proc/self/no-such-file'))
  expect(missing).toMatchObject({ failure: 'other', cause: expect.stringContaining('ENOENT') })
  expect(hostFailureOf('no words')).toEqual({ failure: 'other', program: null, cause: 'no words' })
  expect(await failureOf(run(['sh', '-c', 'echo Dump terminated >&2; exit 1']))).toMatchObject({
    failure: 'other',
    cause: expect.stringContaining('Dump terminated'),
  })
})

test('without free file descriptors a program fails, and nothing else does', async () => {
  exhaustFiles()
  await expect(attempt(['true'])).rejects.toMatchObject({
    code: 'host-command',
    message: expect.stringMatching('EMFILE'),
  })
  const end = await runConfigured(
    { text: 'true', shell: false },
    { variables: {}, environment: { PATH: process.env.PATH }, input: '', limitMs: 1000 },
  )
  expect(end).toMatchObject({ failure: expect.stringMatching('EMFILE') })
})

describe('a program', () => {
  const errorOf = async (argv: string[]) => {
    const error = await run(argv).catch((reason: unknown) => reason)
    expect(error).toBeInstanceOf(FlanneletteError)
    return error as FlanneletteError
  }

  test('that fails is reported with its command and its first line', async () => {
    const error = await errorOf(['sh', '-c', 'echo "Error: no such thing" >&2; echo more >&2; exit 3'])
    expect(error.code).toBe('host-command')
    expect(error.message).toMatch(/failed: no such thing$/)
  })

  test('that lacks a permission has CAP_NET_ADMIN as its remedy', async () => {
    const error = await errorOf(['sh', '-c', 'echo "RTNETLINK answers: Operation not permitted" >&2; exit 2'])
    expect(error.code).toBe('not-permitted')
    expect(remedyText(error.remedy)).toContain('CAP_NET_ADMIN')
  })

  test('that is missing is named with its package', async () => {
    const saying = 'echo "exec of \\"iperf3\\" failed: No such file or directory" >&2; exit 255'
    expect((await errorOf(['sh', '-c', saying])).oneLine).toMatch(/`iperf3` is missing.*apt-get install iperf3/)
    expect((await errorOf(['no-such-program-here'])).message).toBe('the program `no-such-program-here` is missing')
  })

  test('gets its input, and its exit code is returned', async () => {
    expect(await attempt(['sh', '-c', 'cat; exit 7'], { input: 'word' })).toMatchObject({ exitCode: 7, stdout: 'word' })
  })

  test('that reads no input succeeds', async () => {
    expect((await attempt(['true'], { input: 'x'.repeat(1 << 20) })).exitCode).toBe(0)
  })

  test('that a signal ended counts as in a shell', async () => {
    expect((await attempt(['sh', '-c', 'kill -TERM $$'])).exitCode).toBe(143)
  })

  test('that does not end is killed and reported', async () => {
    const endless = attempt(['tail', '-f', '/dev/null'], { timeoutMs: 50 })
    await expect(endless).rejects.toThrow('time limit')
    await expect(endless).rejects.toBeInstanceOf(TimeLimitError)
  })
})

test('`ip netns exec` is used only with a namespace', () => {
  expect(inNamespace('flx-a', ['ping', '::1'])).toEqual(['ip', 'netns', 'exec', 'flx-a', 'ping', '::1'])
  expect(inNamespace(undefined, ['ping', '::1'])).toEqual(['ping', '::1'])
})

test('the first line of an error is the first with a message', () => {
  expect(firstLine('\nCommand failed -:1\nError: argument "x" is wrong\n')).toBe('argument "x" is wrong')
  expect(firstLine('')).toBe('')
})

test('JSON with raw control characters and the escapes of older iproute2 keeps every character', () => {
  const text = '[\n{"ifalias":"\x1b\x01\x7f\\n\\\\\x02\\\\\'\\\'\\""}]\n'
  expect(parseToolJson(text)).toEqual([{ ifalias: "\x1b\x01\x7f\n\\\x02\\''\"" }])
})

test('a monitor runs directly on a host without setpriv', () => {
  temporaryPath()
  expect(endingWithParent(['ip', 'monitor'])).toEqual(['ip', 'monitor'])
})
