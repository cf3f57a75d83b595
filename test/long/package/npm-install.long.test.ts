// The npm commands of docs/install.md, with the oldest and the newest npm. The git URL has the last commit of this clone.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { codeBlocks } from '../../support/docs/code-blocks.ts'
import { missingIn, npmListing } from '../../support/package/listing.ts'
import { NEWEST_NPM, type NpmUser, npmUser, OLDEST_NPM } from '../../support/package/npm-user.ts'
import { ROOT, textOf } from '../../support/rules/source-tree.ts'

const isClone = existsSync(join(ROOT, '.git'))
/** A repository with the last commit only: npm would copy the whole history in each installation. */
const origin = mkdtempSync(join(tmpdir(), 'flannelette-origin-'))
const [GLOBAL = '', IN_PROJECT = '', FROM_TARBALL = ''] = codeBlocks(textOf('docs/install.md'), 'sh')
  .find((block) => block.startsWith('npm install'))!
  .replaceAll('URL', `git+file://${origin}`)
  .split('\n')

beforeAll(() => {
  if (isClone) execFileSync('git', ['clone', '--quiet', '--bare', '--depth=1', `file://${ROOT}`, origin])
})
beforeEach((context) => {
  if (!isClone) context.skip('this tree is not a git clone')
})
afterAll(() => rmSync(origin, { recursive: true }))

async function expectDemo(user: NpmUser, command: string): Promise<void> {
  expect(await user.succeeds(`${command} lab demo --once --name fromnpm`)).toContain('Wrapped for host3')
}

/** The files that the build copies to docs/deploy are not in the commit. */
async function expectBuiltFiles(user: NpmUser): Promise<void> {
  expect(missingIn(`${user.directory}/global/lib/node_modules/flannelette`, await npmListing(ROOT))).toEqual([])
  expect((await user.tries('global/bin/flannelette-unit')).stderr).toContain('usage: flannelette-unit')
}

describe.for([OLDEST_NPM, NEWEST_NPM])('with npm $npm', (toolchain) => {
  test('a git URL gives a command whose demo runs', async (context) => {
    const user = npmUser(toolchain, context)
    await user.succeeds(GLOBAL)
    await expectBuiltFiles(user)
    await expectDemo(user, 'global/bin/flannelette')
  })

  test('a git URL gives a project the library and the command', async (context) => {
    const user = npmUser(toolchain, context)
    await user.succeeds(`echo {} >package.json; ${IN_PROJECT}`)
    const script = "import('flannelette/dataplane/linux').then(({ errno }) => console.log(String(errno.EIO)))"
    expect(await user.succeeds(`node -e "${script}"`)).toBe('5\n')
    await expectDemo(user, 'node_modules/.bin/flannelette')
  })

  test('the tarball of a fresh clone gives a command whose demo runs', async (context) => {
    const user = npmUser(toolchain, context)
    await user.succeeds(`git clone --quiet ${origin} clone; cd clone; ${FROM_TARBALL}`)
    rmSync(`${user.directory}/clone`, { recursive: true })
    await expectBuiltFiles(user)
    await expectDemo(user, 'global/bin/flannelette')
  })
})

test('a global installation names the flag that npm needs, and leaves nothing', async (context) => {
  const user = npmUser({ node: 24 }, context)
  const failed = await user.tries(GLOBAL.replace('--install-links', ''))
  expect(failed).toMatchObject({ stderr: expect.stringContaining('npm install -g --install-links'), exitCode: 1 })
  expect(await user.succeeds('find . ! -type d')).toBe('')
})
