// The test runner with small test suites that it must accept or refuse. Needs root: it makes namespaces.
import { spawnSync } from 'node:child_process'
import { cpSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

/** Runs a suite of that one file with the runner of a clone. */
function runSuiteIn(clone: string, text: string, ...words: string[]): { status: number | null; lines: string[] } {
  const folder = temporaryDirectory()
  writeFileSync(join(folder, 'planted.test.mjs'), text)
  const runner = join(clone, 'test/support/run-tests.mjs')
  const environment = { ...process.env, FLANNELETTE_TEST_RUN: undefined, VITEST: undefined, NO_COLOR: '1' }
  const { status, stdout } = spawnSync(process.execPath, [runner, '--root', folder, ...words], {
    encoding: 'utf8',
    env: environment,
  })
  return { status, lines: stdout.trimEnd().split('\n') }
}

const runSuite = (text: string, ...words: string[]) => runSuiteIn(ROOT, text, ...words)

const run = `import { execSync, spawn } from 'node:child_process'\n`

test('a clean suite passes, and the reason of a skip is printed', () => {
  const { status, lines } = runSuite(`test('a', () => {}); test('b', (context) => context.skip('no such device'))`)
  expect(lines.slice(-2)).toEqual(['skipped  b: no such device', '1 passed, 0 failed, 1 skipped'])
  expect(status).toBe(0)
})

test('an ordinary user reaches a clone in a home that only root may enter, and the home stays closed', () => {
  const home = temporaryDirectory()
  const clone = join(home, 'my clone')
  cpSync(join(ROOT, 'test/support'), join(clone, 'test/support'), { recursive: true })
  symlinkSync(join(ROOT, 'node_modules'), join(home, 'node_modules'))
  writeFileSync(join(home, '.npmrc'), 'fund=false')
  const planted = `${run}
    test('clone', () => void execSync('setpriv --reuid=65534 cat "${clone}/test/support/tiers.mjs"'))
    test('other files', () => expect(String(execSync('cat ${home}/.npmrc'))).toBe('fund=false'))`
  expect(runSuiteIn(clone, planted).lines.at(-1)).toBe('2 passed, 0 failed, 0 skipped')
  expect(statSync(home).mode & 0o777).toBe(0o700)
})

test('a skip without a reason fails', () => {
  const { status, lines } = runSuite(`test('a', () => {}); test['skip']('b', () => {})`)
  expect(lines.slice(-1)).toEqual(['1 passed, 1 failed, 0 skipped'])
  expect(status).toBe(1)
})

test('a failing test, and a file that does not load, fail the run', () => {
  expect(runSuite(`test('a', () => { throw new Error('planted') })`)).toMatchObject({ status: 1 })
  expect(runSuite(`import './missing.mjs'`).lines.at(-1)).toBe('0 passed, 1 failed, 0 skipped')
})

test('the cause of a failed hook is printed at once when its suite ends', () => {
  const hook = `describe('a', () => { beforeAll(() => { throw new Error('planted') }); test('b', () => {}) })`
  expect(runSuite(hook).lines).toContain('a: Error: planted')
})

test('a hook that fails after its tests have passed fails the run', () => {
  const hook = `describe('a', () => { afterAll(() => { throw new Error('planted') }); test('b', () => {}) })`
  expect(runSuite(hook).lines.at(-1)).toBe('1 passed, 1 failed, 0 skipped')
})

test('only a failed test is printed, with its log, line, difference and cause; --verbose prints every log', () => {
  const suite = `test('good', () => console.log('log of good'))
    test('bad', () => { console.log('log of bad'); expect([1]).toEqual([2]) })
    test('wrapped', () => { throw new Error('outer', { cause: new Error('inner') }) })`
  const output = runSuite(suite).lines.join('\n')
  expect(output).not.toContain('good')
  expect(output).toMatch(/log of bad\nbad: AssertionError.*planted.test.mjs:2:.*- +2,.*caused by: Error: inner/s)
  expect(output).toContain('files 1/1, passed 1, failed 2\nfailed   planted.test.mjs: bad')
  expect(runSuite(suite, '--verbose').lines).toContain('log of good')
})

test("the caller's settings of flannel and of proxies do not reach the tests", () => {
  vi.stubEnv('FLANNELD_IFACE', 'planted').stubEnv('https_proxy', 'planted')
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(runSuite(`test('a', () => { expect(Object.values(process.env)).not.toContain('planted') })`).status).toBe(0)
})

test('a suite without tests fails', () => {
  const { status, lines } = runSuite('')
  expect(lines.at(-1)).toMatch(/^0 passed, \d failed, 0 skipped$/)
  expect(status).toBe(1)
})

test('a namespace, a device and a process that a test did not remove fail the run, and are removed', () => {
  const { status, lines } = runSuite(`${run}test('a', () => {
    execSync('ip netns add flx-left; ip link add left0 type bridge')
    spawn('sleep', ['4711'], { detached: true, stdio: 'ignore' }).unref()
  })`)
  const reported = lines.filter((line) => line.includes('not removed')).join('\n')
  expect(reported).toMatch(/network namespace flx-left\n.*network device left0 .*\n.*process \d+: sleep 4711$/)
  expect(lines.at(-1)).toBe('1 passed, 3 failed, 0 skipped')
  expect(status).toBe(1)
  expect(spawnSync('ip', ['netns', 'list'], { encoding: 'utf8' }).stdout).not.toContain('flx-left')
  expect(spawnSync('pgrep', ['-fx', 'sleep 4711']).status).toBe(1)
})

test('what a suite does to interfaces stays inside it', () => {
  const before = spawnSync('ip', ['-br', 'link'], { encoding: 'utf8' }).stdout
  const { status } = runSuite(`${run}test('a', () => { execSync('ip link set lo down; ip link set lo up') })
    test('b', () => { expect(JSON.parse(execSync('ip -j link')).map((link) => link.ifname)).toEqual(['lo']) })`)
  expect(status).toBe(0)
  expect(spawnSync('ip', ['-br', 'link'], { encoding: 'utf8' }).stdout).toBe(before)
})

test('a suite that hangs is ended by the time limit, with its processes', () => {
  const { status, lines } = runSuite(
    `${run}test('a', () => { spawn('sleep', ['4712'], { detached: true, stdio: 'ignore' }).unref(); for (;;); })`,
    '--minutes=0.05',
  )
  expect(lines.at(-2)).toContain('stopped by the time limit of 0.05 minutes')
  expect(lines.at(-1)).toBe('0 passed, 1 failed, 0 skipped')
  expect(status).toBe(1)
  expect(spawnSync('pgrep', ['-fx', 'sleep 4712']).status).toBe(1)
})
