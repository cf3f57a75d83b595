// The search for the CNI plugins that a config needs.
import { symlinkSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { readCniPlugins } from '../../../../src/tools/doctor/read-cni.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const CONFIG = JSON.stringify({ plugins: [{ type: 'flannel' }, { type: 'portmap' }] })
const REFERENCE_PLUGINS = ['portmap', 'bridge', 'host-local', 'loopback']

function directoryWith(...names: string[]): string {
  const directory = temporaryDirectory()
  for (const name of names) writeFileSync(`${directory}/${name}`, '')
  return directory
}

test("plugins count only beside flannel's, and include those that the config does not name", () => {
  const own = directoryWith('flannel')
  const CNI_PATH = `${own}:${directoryWith(...REFERENCE_PLUGINS)}`
  expect(readCniPlugins(CONFIG, { CNI_PATH })).toEqual({ directories: [own], missing: REFERENCE_PLUGINS })
})

test('another delegate and another IPAM plugin replace the defaults', () => {
  const config = JSON.stringify({ type: 'flannel', delegate: { type: 'ptp' }, ipam: { type: 'static' } })
  expect(readCniPlugins(config, { CNI_PATH: directoryWith('flannel', 'loopback') })?.missing).toEqual(['ptp', 'static'])
})

test('a link without a target is missing on the host, but not in a pod', () => {
  const CNI_PATH = directoryWith('flannel', 'portmap', 'host-local', 'loopback')
  symlinkSync('gone', `${CNI_PATH}/bridge`)
  expect(readCniPlugins(CONFIG, { CNI_PATH })?.missing).toEqual(['bridge'])
  expect(readCniPlugins(CONFIG, { CNI_PATH, POD_NAME: 'a' })?.missing).toEqual([])
})

test("only a pod knows the runtime's directory when flannel's plugin is missing", () => {
  const CNI_PATH = directoryWith(...REFERENCE_PLUGINS)
  expect(readCniPlugins(CONFIG, { CNI_PATH })).toBeNull()
  expect(readCniPlugins(CONFIG, { CNI_PATH, POD_NAME: 'a' })?.missing).toEqual(['flannel'])
})
