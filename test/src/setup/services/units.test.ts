// The unit of the daemon for an installation by npm.
import { cpSync } from 'node:fs'
import { expect, test } from 'vitest'
import { nodeUnit } from '../../../../src/setup/services/units.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { ROOT } from '../../../support/rules/source-tree.ts'

test('the unit names this Node and this program, and its sandbox shows them', () => {
  const directory = `${temporaryDirectory()}/100% $mine`
  cpSync(`${ROOT}/docs/deploy/flannelette.service`, `${directory}/docs/deploy/flannelette.service`)
  const unit = nodeUnit('/tmp/node', `${directory}/dist/src/main.js`)
  const command = '/tmp/node "[^"]*/100%% \\$\\$mine/dist/src/main.js" run'
  expect(unit.match(new RegExp(`^Exec(Start|Reload)=${command} `, 'gm'))).toHaveLength(2)
  expect(unit).toMatch(
    /^CapabilityBoundingSet=CAP_DAC_READ_SEARCH CAP_NET_ADMIN.*^ProtectHome=read-only\nPrivateTmp=no$/ms,
  )
})
