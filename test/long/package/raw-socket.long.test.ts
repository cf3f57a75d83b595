// The raw driver on the Nodes for which the nan that raw-socket asks for does not compile. setup.sh fills npm's cache.
import { copyFileSync, existsSync, mkdtempSync, rmSync } from 'node:fs'
import { expect, onTestFinished, type TestContext, test } from 'vitest'
import { attempt, isInstalled } from '../../../src/host/command.ts'
import { tearDown } from '../../../src/lab/lifecycle.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const VERSIONS = [24, 26]
const LIMIT = { timeout: 900_000 }

/** Returns an empty directory, and a function that runs a script there with that Node and its npm. */
function withNode(version: number, context: TestContext) {
  const node = `/var/cache/flannelette-test/node-${version}`
  if (!existsSync(node)) context.skip(`${node} is missing; npm run test:package installs it with micromamba`)
  if (!['python3', 'make', 'g++'].every(isInstalled)) context.skip('python3, make or g++ is not installed')
  // Not below tmpdir(): Node searches the folders above for packages too, and /tmp may contain some.
  const directory = mkdtempSync('/var/tmp/flannelette-raw-')
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const variables = [`PATH=${node}/bin:${process.env.PATH}`, 'npm_config_offline=true']
  const tries = (script: string) =>
    attempt(['env', '-C', directory, ...variables, 'sh', '-ec', script], { timeoutMs: LIMIT.timeout })
  const succeeds = async (script: string) => {
    const { exitCode, stderr } = await tries(script)
    expect(exitCode, `${script}\n${stderr}`).toBe(0)
  }
  return { node, directory, tries, succeeds }
}

test.for(VERSIONS)('the lock file of a clone builds raw-socket for Node %i', LIMIT, async (version, context) => {
  const { node, directory, succeeds } = withNode(version, context)
  for (const name of ['package.json', 'package-lock.json']) copyFileSync(`${ROOT}/${name}`, `${directory}/${name}`)
  const headers = `npm_config_nodedir=${node} CPATH=${node}/include`
  await succeeds(`npm pkg delete scripts.prepare; ${headers} npm ci --omit=dev; node -e 'require("raw-socket")'`)
})

test.for(VERSIONS)(
  'after an installation on Node %i, the printed command gives the driver',
  LIMIT,
  async (version, context) => {
    const { tries, succeeds } = withNode(version, context)
    onTestFinished(async () => void (await tearDown('rawremedy')))
    await succeeds(`npm pack --ignore-scripts '${ROOT}'; npm install --global --prefix "$PWD" ./flannelette-*.tgz`)
    const labUp = 'bin/flannelette lab up --name rawremedy --hosts 2 --pods 1 --driver raw'
    const { stderr } = await tries(labUp)
    const remedy = /npm install .* npm rebuild --prefix \S+ raw-socket/
    expect(stderr).toMatch(remedy)
    await succeeds(remedy.exec(stderr)![0])
    await succeeds(`${labUp}; bin/flannelette lab exec --name rawremedy pod1.1 -- ping -c 1 -w 30 10.244.2.2`)
  },
)
