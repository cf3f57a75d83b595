// A new plugin replaces the old one only if it runs where it is installed. Scripts stand in for Node.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { installPlugin, type NodeProgram, runningNode } from '../../../src/cni/installation.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const START_NODE = `exec '${process.execPath}' "$@"`
/** As the Node of conda-forge, it finds its library by its own path. */
const WITH_LIBRARY = `[ -e "$0.so" ] || { echo 'error while loading shared libraries' >&2; exit 127; }\n${START_NODE}`

function nodeOf(script: string, hasSharedLibraries = false): NodeProgram {
  const path = `${temporaryDirectory()}/a node`
  writeFileSync(path, `#!/bin/sh\n${script}\n`, { mode: 0o755 })
  writeFileSync(`${path}.so`, '')
  return { path, hasSharedLibraries }
}

function bundlePrinting(text: string): string {
  const path = `${temporaryDirectory()}/flannelette-cni.cjs`
  writeFileSync(path, `#!/usr/bin/env node\nconsole.log('${text}')\n`)
  return path
}

function workingPlugin() {
  const directory = temporaryDirectory()
  const plugin = `${directory}/flannel`
  installPlugin(plugin, bundlePrinting('supportedVersions old'), nodeOf(START_NODE))
  const describe = (path: string) => ({ path, inode: statSync(path).ino, text: readFileSync(path, 'utf8') })
  return { directory, plugin, files: () => readdirSync(directory).map((name) => describe(`${directory}/${name}`)) }
}

test.each([
  [
    'a copy of Node that lacks a library',
    WITH_LIBRARY,
    'supportedVersions new',
    /no file was replaced: .*shared libraries/,
  ],
  ['a damaged bundle', START_NODE, 'nonsense', /does not answer the CNI command VERSION/],
])('%s replaces nothing', (_, node, response, message) => {
  const { plugin, files } = workingPlugin()
  const before = files()
  expect(() => installPlugin(plugin, bundlePrinting(response), nodeOf(node))).toThrow(message)
  expect(files()).toEqual(before)
})

test.each([
  ['a Node with shared libraries', () => nodeOf(WITH_LIBRARY, true)],
  ['the same Node', () => nodeOf(START_NODE)],
  ['the Node of this test', runningNode],
])('a new plugin with %s replaces the old one', (_, node) => {
  const { directory, plugin } = workingPlugin()
  installPlugin(plugin, bundlePrinting('supportedVersions new'), node())
  expect(execFileSync(plugin, { env: {}, encoding: 'utf8' })).toBe('supportedVersions new\n')
  expect(readdirSync(directory)).toEqual(['.flannelette-node', 'flannel'])
})

test('the same plugin is not written again', () => {
  const { plugin, files } = workingPlugin()
  const before = files()
  installPlugin(plugin, bundlePrinting('supportedVersions old'), nodeOf(START_NODE))
  expect(files()).toEqual(before)
})
