// The test runner with small test suites that it must accept or refuse. Needs root: it makes namespaces.
import { execSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

/** Returns a folder with a test file for each key. */
function suiteOf(files: Record<string, string>): string {
  const folder = temporaryDirectory()
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, `${name}.test.mjs`), text)
  return folder
}

/** Runs a suite with the runner of a clone. `prefix` is a command line that starts the runner. */
function runFolder(folder: string, words: string[] = [], { clone = ROOT, prefix = [] as string[] } = {}) {
  const runner = join(clone, 'test/support/run-tests.mjs')
  const ofThisRun = { FLANNELETTE_TEST_RUN: undefined, FLANNELETTE_TEST_ROUNDS: undefined, VITEST: undefined }
  const environment = { ...process.env, ...ofThisRun, NO_COLOR: '1' }
  const { status, stdout } = spawnSync('env', [...prefix, process.execPath, runner, '--root', folder, ...words], {
    encoding: 'utf8',
    env: environment,
  })
  return { status, lines: stdout.trimEnd().split('\n') }
}

const runSuite = (text: string, ...words: string[]) => runFolder(suiteOf({ planted: text }), words)

const run = `import { execSync, spawn } from 'node:child_process'\n`

test('a clean suite passes, and the reason of a skip is printed', () => {
  const { status, lines } = runSuite(`test('a', () => {}); test('b', (context) => context.skip('no such device'))`)
  expect(lines.slice(-2)).toEqual([
    'skipped  1 test in planted.test.mjs: no such device',
    '1 passed, 0 failed, 1 skipped',
  ])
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
  expect(runFolder(suiteOf({ planted }), [], { clone }).lines.at(-1)).toBe('2 passed, 0 failed, 0 skipped')
  expect(statSync(home).mode & 0o777).toBe(0o700)
})

test('a file whose programs exceed the budget of CPU time is named, and one that only waits is not', () => {
  const computing = `${run}test('a', () => { try { execSync('ulimit -t 6; while :; do :; done') } catch {} })`
  const waiting = `test('b', () => new Promise((resolve) => setTimeout(resolve, 6000)))`
  const { status, lines } = runFolder(suiteOf({ computing, waiting }))
  expect(lines.filter((line) => line.startsWith('costly'))).toEqual([expect.stringContaining('computing.test.mjs')])
  expect(status).toBe(0)
})

test('a slow file runs in the quick tier only if it is asked for', () => {
  const folder = suiteOf({ quick: `test('a', () => {})`, 'other.slow': `test('b', () => {})` })
  expect(runFolder(folder).lines.at(-1)).toBe('1 passed, 0 failed, 0 skipped')
  expect(runFolder(folder, ['other']).lines.at(-1)).toBe('1 passed, 0 failed, 0 skipped')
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
  expect(output).toContain('failed   planted.test.mjs: bad (line 2): expected [ 1 ] to deeply equal [ 2 ]\n')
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

test.each(['SIGINT', 'SIGTERM', 'SIGHUP'] as const)('a run that %s stops leaves no temporary files', async (signal) => {
  const tmp = temporaryDirectory()
  const list = `${temporaryDirectory()}/list`
  const folder = suiteOf({
    planted: `${run}test('a', () => { execSync('(mktemp; mktemp -p /dev/shm) >${list}; sleep 600') })`,
  })
  const runner = spawn(process.execPath, [join(ROOT, 'test/support/run-tests.mjs'), '--root', folder], {
    env: { ...process.env, FLANNELETTE_TEST_RUN: undefined, VITEST: undefined, TMPDIR: tmp },
    stdio: 'ignore',
  })
  onTestFinished(() => void runner.kill())
  const created = () => readFileSync(list, 'utf8').trim().split('\n')
  await expect.poll(created).toHaveLength(2)
  runner.kill(signal)
  await once(runner, 'exit')
  expect(created().filter((path) => existsSync(path))).toEqual([])
  expect(readdirSync(tmp)).toEqual([])
})

test('what a suite does to interfaces stays inside it', () => {
  const before = spawnSync('ip', ['-br', 'link'], { encoding: 'utf8' }).stdout
  const { status } = runSuite(`${run}test('a', () => { execSync('ip link set lo down; ip link set lo up') })
    test('b', () => { expect(JSON.parse(execSync('ip -j link')).map((link) => link.ifname)).toEqual(['lo']) })`)
  expect(status).toBe(0)
  expect(spawnSync('ip', ['-br', 'link'], { encoding: 'utf8' }).stdout).toBe(before)
})

test('a file that hangs is ended with its processes, and a slow one that makes progress passes', () => {
  const folder = suiteOf({
    hanging: `${run}test('a', () => { spawn('sleep', ['4712'], { detached: true, stdio: 'ignore' }).unref(); for (;;); })`,
    slow: `test.each(Array(18).fill())('b', () => new Promise((resolve) => setTimeout(resolve, 1000)))`,
  })
  const { status, lines } = runFolder(folder, ['--minutes=0.25'])
  expect(lines).toContain('stopped after 0.25 minutes without progress')
  expect(lines).toContain('failed   hanging.test.mjs: the file did not reach its end')
  expect(lines).toContainEqual(expect.stringMatching(/^slowest +\d+ s {2}slow.test.mjs$/))
  expect(lines.at(-1)).toMatch(/^18 passed, [1-9] failed, 0 skipped$/)
  expect(status).toBe(1)
  expect(spawnSync('pgrep', ['-fx', 'sleep 4712']).status).toBe(1)
})

test('without TUN a test that needs it is skipped with its hooks and a remedy, and --strict fails it', () => {
  const prefix = ['unshare', '--mount', 'sh', '-c', 'mount -t tmpfs tmpfs /dev/net && exec "$@"', 'sh']
  const folder = suiteOf({
    planted: `test('a', { tags: ['root'] }, () => {})
      test('b', (context) => context.skip('not applicable: another CPU'))
      describe('c', { tags: ['tun', 'root'] }, () => {
        beforeAll(() => { throw new Error('planted') })
        test.each([1, 2])('d', () => {})
      })`,
  })
  const { lines } = runFolder(folder, [], { prefix })
  expect(lines.slice(0, 2)).toEqual([
    expect.stringMatching(/^left out the slow and long tests/),
    expect.stringMatching(/^left out tests in planted.test.mjs: .* modprobe tun/),
  ])
  expect(lines.slice(-2)).toEqual([
    expect.stringMatching(/^skipped {2}2 tests in planted.test.mjs: \/dev\/net\/tun .* modprobe tun/),
    '1 passed, 0 failed, 3 skipped',
  ])
  const strict = runFolder(folder, ['--strict'], { prefix })
  expect(strict.lines.at(-1)).toBe('1 passed, 2 failed, 1 skipped')
  expect(strict.status).toBe(1)
})

test('without a sandbox a file for the real kernel is not even loaded', () => {
  const prefix = ['setpriv', '--bounding-set=-all,+dac_override', '--inh-caps=-all']
  const { lines } = runFolder(suiteOf({ planted: `throw new Error('loaded')` }), [], { prefix })
  expect(lines[1]).toMatch(/^left out planted.test.mjs: .*cannot create namespaces/)
  expect(lines).toContainEqual(expect.stringMatching(/^skipped {2}planted.test.mjs: .*cannot create namespaces/))
  expect(lines.at(-1)).toBe('0 passed, 0 failed, 1 skipped')
})

test('--resume runs only the files that failed or did not run, and names the commit of each result', () => {
  const calls = `${temporaryDirectory()}/calls`
  const folder = suiteOf({
    good: `${run}test('a', () => { execSync('echo good >>${calls}') })`,
    bad: `test('b', () => { throw new Error('planted') })`,
  })
  const commit = () => {
    const identity = '-c user.name=test -c user.email=test@example.org -c commit.gpgSign=false'
    const script = `git init -q; git add *.mjs; git ${identity} commit -qm test; git rev-parse --short HEAD`
    return execSync(script, { cwd: folder, encoding: 'utf8', stdio: 'pipe' }).trim()
  }
  const first = commit()
  expect(runFolder(folder).status).toBe(1)
  for (const name of ['bad', 'new']) writeFileSync(`${folder}/${name}.test.mjs`, `test('b', () => {})`)
  const second = commit()
  expect(runFolder(folder, ['bad']).status).toBe(0)

  expect(runFolder(folder, ['--resume']).lines.slice(-3)).toEqual([
    `kept     commit ${first}: good.test.mjs`,
    `ran now  commit ${second}: bad.test.mjs, new.test.mjs`,
    '3 passed, 0 failed, 0 skipped',
  ])
  expect(runFolder(folder, ['--resume']).status).toBe(0)
  expect(readFileSync(calls, 'utf8')).toBe('good\n')
})

test('--resume does not forget a namespace that a passing test has left', () => {
  const folder = suiteOf({ planted: `${run}test('a', () => { execSync('ip netns add flx-left') })` })
  expect(runFolder(folder).status).toBe(1)
  expect(runFolder(folder, ['--resume']).status).toBe(1)
})
