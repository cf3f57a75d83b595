// `flannelette install-cni-config` on directories that stand for those of a node.
import { existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { holdFileLock } from '../../../src/base/file-lock.ts'
import { main } from '../../../src/main.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const GOOD = { name: 'cbr0', cniVersion: '0.3.1', plugins: [{ type: 'flannel' }, { type: 'portmap' }] }
const MARKED = { ...GOOD, installedBy: 'flannelette' }

function node() {
  const directory = temporaryDirectory()
  const path = `${directory}/10-flannel.conflist`
  const install = async (config: unknown) => {
    writeFileSync(`${directory}/source`, typeof config === 'string' ? config : JSON.stringify(config))
    let text = ''
    const write = (more: string) => {
      text += more
    }
    const flags = [`--bin-dir=${directory}`, `--state-dir=${directory}`]
    const code = await main(['install-cni-config', `${directory}/source`, path, ...flags], { out: write, err: write })
    return { code: code ?? 0, text }
  }
  return { directory, path, install, installed: () => JSON.parse(readFileSync(path, 'utf8')) }
}

test('a config is installed with the mark: on a new node without its plugins, later with a new plugin that exists', async () => {
  const { directory, install, installed } = node()
  expect([(await install(GOOD)).code, installed()]).toEqual([0, MARKED])
  writeFileSync(`${directory}/bandwidth`, '')
  await install({ ...GOOD, plugins: [...GOOD.plugins, { type: 'bandwidth' }] })
  expect(installed().plugins).toHaveLength(3)
})

test('a new plugin may be a link to a folder that the container does not have', async () => {
  const { directory, install, installed } = node()
  await install(GOOD)
  symlinkSync(`${directory}/only-on-the-host/bandwidth`, `${directory}/bandwidth`)
  await install({ ...GOOD, plugins: [...GOOD.plugins, { type: 'bandwidth' }] })
  expect(installed().plugins).toHaveLength(3)
})

test.each([
  ['{"name": "cbr0", "plugins": [', 'is not a usable CNI config'],
  [[], 'not a JSON object'],
  [{ ...GOOD, name: '' }, '"name" is missing'],
  [{ ...GOOD, cniVersion: '9.9.9' }, '"cniVersion" is "9.9.9"'],
  [{ ...GOOD, plugins: [] }, '"plugins" is missing'],
  [{ ...GOOD, plugins: [{ type: 'flannel' }, {}] }, '"type" of plugin 2'],
  [{ ...GOOD, plugins: [{ type: 'flanel' }] }, 'the plugin flanel is not in'],
  [{ ...GOOD, plugins: [{ type: 'flannel', delegate: { type: 'brigde' } }] }, 'the plugin brigde is not in'],
])('%j never replaces a config that works, and fails only beside a running daemon', async (bad, problem) => {
  const { directory, path, install, installed } = node()
  writeFileSync(path, JSON.stringify(GOOD))
  expect(await install(bad)).toEqual({ code: 0, text: expect.stringContaining(problem) })
  const unlock = await holdFileLock(`${directory}/lock`, 0)
  onTestFinished(() => unlock?.())
  expect(await install(bad)).toEqual({ code: 2, text: expect.stringContaining(problem) })
  expect(installed()).toEqual(MARKED)
})

test('an unusable config fails on a node without one', async () => {
  const { path, install } = node()
  expect([(await install({})).code, existsSync(path)]).toEqual([2, false])
})
