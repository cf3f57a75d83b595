// The layout of shared.json.
import { readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { readSharedState, writeSharedState } from '../../../../src/names/shared/shared-file.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const VERSION_1 = JSON.stringify({
  version: 1,
  hosts: { '10.244.1.0': { 'db.shop': { isHeld: true } }, '10.244.2.0': { 'db.shop': { isHeld: false } } },
  owners: { 'db.shop': '10.244.1.0' },
  stableAddresses: { 'db.shop': '244.1.2.3' },
})

test('version 1 opens whole', () => {
  const path = `${temporaryDirectory()}/shared.json`
  writeFileSync(path, VERSION_1)
  writeSharedState(readSharedState(path), `${path}.copy`)
  expect(readFileSync(`${path}.copy`, 'utf8')).toBe(VERSION_1)
})

test.each(['', VERSION_1.slice(0, 40), VERSION_1.replace('"version":1', '"version":2')])(
  '%j counts as empty',
  (text) => {
    const path = `${temporaryDirectory()}/shared.json`
    writeFileSync(path, text)
    expect(Object.values(readSharedState(path)).map(({ size }) => size)).toEqual([0, 0, 0])
  },
)
