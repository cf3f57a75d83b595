// An upgrade stops if the new daemon would refuse the commands that the node runs.
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { silentLog } from '../../../../src/base/log.ts'
import { attempt } from '../../../../src/host/command.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { textOf } from '../../../support/rules/source-tree.ts'

const CONSENT = 'FLANNELETTE_ALLOW_EXTENSION=true'

test.each([
  ['0.11.0', 'extension', '', 1],
  ['0.9.0', 'extension', `#${CONSENT}`, 1],
  ['0.11.0', 'extension', CONSENT, 0],
  ['0.11.0', 'vxlan', '', 0],
  ['0.12.0', 'extension', '', 0],
])('an upgrade from %s with %s and the options "%s" exits with %i', async (version, backendType, options, code) => {
  const root = temporaryDirectory()
  const state = new StateDirectory(`${root}/var/lib/flannelette`, silentLog)
  const lease = hostLease(1)
  state.prepare()
  state.writeLease({ lease: { ...lease, attributes: { ...lease.attributes, backendType } }, config: '{}' })
  mkdirSync(`${root}/etc/default`, { recursive: true })
  writeFileSync(`${root}/etc/default/flannelette`, `${options}\n`)
  const script = textOf('src/build/package/debian/preinst').replace(/ \/(etc|var)\//g, ` ${root}/$1/`)
  const { exitCode, stderr } = await attempt(['sh', '-c', script, 'preinst', 'upgrade', version])
  expect(exitCode).toBe(code)
  expect(stderr.includes(CONSENT)).toBe(code === 1)
})
