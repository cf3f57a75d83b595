// Where `doctor --preflight` finds the flags of the next start.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { startRequestOf } from '../../../src/cli/start-flags.ts'
import { attempt } from '../../../src/host/command.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'

function requestOf(text: string, given: ReadonlyMap<string, string[]> = new Map(), environment = {}) {
  const file = `${temporaryDirectory()}/flannelette`
  writeFileSync(file, text)
  return startRequestOf(given, file, environment)
}

test.each([
  'FLANNELETTE_OPTS=--store=file:/a --ip-masq',
  'FLANNELETTE_OPTS="-store \'file:/a\'"',
  'FLANNELETTE_OPTS=\n# a comment\nFLANNELETTE_STORE=file:/a',
])('the environment file %j names the store', (text) => {
  expect(requestOf(text).options.store).toBe('file:/a')
})

test('a variable with a double L is refused, unless it is empty', () => {
  expect(() => requestOf('FLANNELLETTE_OPTS=--store=file:/a')).toThrow('does not read FLANNELLETTE_OPTS')
  expect(requestOf('FLANNELLETTE_OPTS=\nFLANNELETTE_STORE=file:/a').options.store).toBe('file:/a')
})

test('flags on the command line replace the file', () => {
  const { options, origin } = requestOf('FLANNELETTE_OPTS=--store=file:/a', new Map([['store', ['file:/b']]]))
  expect([options.store, origin]).toEqual(['file:/b', 'these flags'])
})

test.each([
  ['', /^FLANNELETTE_STORE of this environment$/],
  ['FLANNELETTE_OPTS=--ip-masq', /^the flags of \S+ and FLANNELETTE_STORE of this environment$/],
  ['FLANNELETTE_STORE=file:/a', /^the flags of \S+$/],
])('beside the file %j a variable of the shell is named if it counts', (text, origin) => {
  expect(requestOf(text, new Map(), { FLANNELETTE_STORE: 'file:/b' }).origin).toMatch(origin)
})

test('a flag that a start would refuse is named with its file', () => {
  expect(() => requestOf('FLANNELETTE_OPTS=--etcd-endpoint=x')).toThrow(/flannelette: unknown option '--etcd-endpoint'/)
})

test('the flag for the environment file reaches the command, and Node does not read the file', async () => {
  const { exitCode, stderr } = await attempt(
    flannelette('doctor', '--environment-file', `${temporaryDirectory()}/none`),
  )
  expect(stderr).toContain('--environment-file has no effect without --preflight')
  expect(exitCode).toBe(2)
})

test.each([
  [['--host-only'], '--host-only has no effect without --preflight'],
  [['--preflight', '--host-only', '--store=file:/a'], '--store has no effect with --host-only'],
])('doctor refuses %j', async (flags, message) => {
  const { exitCode, stderr } = await attempt(flannelette('doctor', ...flags))
  expect(stderr).toContain(message)
  expect(exitCode).toBe(2)
})

test.each(['FLANNELETTE_OPTS="--ip-masq" # NAT', 'FLANNELETTE_OPTS=--ip-masq # NAT', 'FLANNELETTE_WORKERS=2 # cores'])(
  'the refusal of %j names the comment',
  (line) => {
    expect(() => requestOf(`\n${line}\n`)).toThrow(/line 2 of \S+ ends in a comment/)
  },
)
