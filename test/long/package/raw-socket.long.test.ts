// The raw driver on the Nodes for which the nan that raw-socket asks for does not compile, and with an npm that builds only
// the packages that a project allows.

import { copyFileSync } from 'node:fs'
import { beforeEach, describe, onTestFinished, test } from 'vitest'
import { isInstalled } from '../../../src/host/command.ts'
import { tearDown } from '../../../src/learn/lab/lifecycle.ts'
import { printedSteps, runSteps } from '../../support/commands/remedy-steps.ts'
import { NEWEST_NPM, npmUser } from '../../support/package/npm-user.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

beforeEach((context) => {
  if (!['python3', 'make', 'g++'].every(isInstalled)) context.skip('python3, make or g++ is not installed')
})

describe.for([{ node: 24 }, NEWEST_NPM])('with %j', (toolchain) => {
  test('the lock file of a clone builds raw-socket', async (context) => {
    const { directory, succeeds } = npmUser(toolchain, context)
    for (const name of ['package.json', 'package-lock.json']) copyFileSync(`${ROOT}/${name}`, `${directory}/${name}`)
    const node = `/var/cache/flannelette-test/node-${toolchain.node}`
    const headers = `npm_config_nodedir=${node} CPATH=${node}/include`
    await succeeds(`npm pkg delete scripts.prepare; ${headers} npm ci --omit=dev; node -e 'require("raw-socket")'`)
  })

  test('after an installation, the printed command gives the driver', async (context) => {
    const { tries, succeeds } = npmUser(toolchain, context)
    onTestFinished(async () => void (await tearDown('rawremedy')))
    await succeeds(`npm pack --ignore-scripts '${ROOT}'; npm install --global ./flannelette-*.tgz`)
    const labUp = 'flannelette lab up --name rawremedy --hosts 2 --pods 1 --driver raw'
    const { stderr } = await tries(labUp)
    await runSteps(printedSteps(stderr), (line) => succeeds(`export npm_config_ignore_scripts=true; ${line}`))
    await succeeds(`${labUp}; flannelette lab exec --name rawremedy pod1.1 -- ping -c 1 -w 30 10.244.2.2`)
  })
})
