// The package as npm installs it from a git URL: the last commit of this clone, with the packages that setup.sh has
// put into npm's cache.
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { ROOT } from '../../support/rules/source-tree.ts'

const isClone = existsSync(join(ROOT, '.git'))
/** A repository with the last commit only: npm would copy the whole history in each installation. */
const origin = mkdtempSync(join(tmpdir(), 'flannelette-origin-'))
const INSTALL = ['npm', 'install', '--offline', '--no-audit', '--no-fund', '--loglevel=error', `git+file://${origin}`]

beforeAll(() => {
  if (isClone) execFileSync('git', ['clone', '--quiet', '--bare', '--depth=1', `file://${ROOT}`, origin])
})
afterAll(() => rmSync(origin, { recursive: true }))

function emptyProject(context) {
  if (!isClone) context.skip('this tree is not a git clone')
  // Not below tmpdir(): Node searches the folders above for packages too, and /tmp may contain some.
  const cwd = mkdtempSync('/var/tmp/flannelette-git-')
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  const run = (program, ...words) => spawnSync(program, words, { cwd, encoding: 'utf8', timeout: 900_000 })
  return { cwd, run }
}

test('a git URL gives a library, and a command whose demo runs', (context) => {
  const { cwd, run } = emptyProject(context)
  writeFileSync(join(cwd, 'package.json'), '{}')
  expect(run(...INSTALL)).toMatchObject({ stderr: '', status: 0 })
  const script = "import('flannelette/dataplane/linux').then(({ errno }) => console.log(String(errno.EIO)))"
  expect(run('node', '-e', script)).toMatchObject({ stdout: '5\n', status: 0 })
  const demo = run('node_modules/.bin/flannelette', 'lab', 'demo', '--once', '--name', 'fromgit')
  expect(demo).toMatchObject({ stdout: expect.stringContaining('Wrapped for host3'), status: 0 })
})

test('a global installation names the flag that npm needs, and leaves nothing', (context) => {
  const { cwd, run } = emptyProject(context)
  const failed = run(...INSTALL, '--global', '--prefix', cwd)
  expect(failed).toMatchObject({ stderr: expect.stringContaining('npm install -g --install-links'), status: 1 })
  expect(run('find', '.', '!', '-type', 'd').stdout).toBe('')
})
