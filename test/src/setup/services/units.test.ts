// The unit of the daemon for an installation by npm, and that of etcd.
import { cpSync } from 'node:fs'
import { relative } from 'node:path'
import { expect, test } from 'vitest'
import type { Service } from '../../../../src/setup/services/service.ts'
import {
  keeperUnit,
  nodeUnit,
  storeUnit,
  withKeeperSettings,
  withStoreProtections,
} from '../../../../src/setup/services/units.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { ROOT } from '../../../support/rules/source-tree.ts'

/** Lays out the units as the build does, and returns the path of the program. */
function installIn(directory: string): string {
  cpSync(`${ROOT}/src/build/package/systemd`, `${directory}/docs/deploy`, { recursive: true })
  return `${directory}/dist/src/main.js`
}

test('the unit names this Node and this program, and its sandbox shows them', () => {
  const unit = nodeUnit('/tmp/node', installIn(`${temporaryDirectory()}/100% $mine`))
  const command = '/tmp/node "[^"]*/100%% \\$\\$mine/dist/src/main.js" run'
  expect(unit.match(new RegExp(`^Exec(Start|Reload)=${command} `, 'gm'))).toHaveLength(2)
  expect(unit).toMatch(/\/docs\/deploy\/flannelette-unit" sandbox %n$/m)
  expect(unit).not.toContain('/usr/bin/env')
  expect(unit).toMatch(
    /^CapabilityBoundingSet=CAP_DAC_READ_SEARCH CAP_NET_ADMIN.*^ProtectHome=read-only\nPrivateTmp=no$/ms,
  )
})

test('a program outside the hidden directories gets no further right', () => {
  // The absolute path of a temporary directory is hidden.
  const unit = nodeUnit('/usr/bin/node', relative('.', installIn(temporaryDirectory())))
  expect(unit).toMatch(/^CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW$.*^ProtectHome=yes\nPrivateTmp=yes$/ms)
})

test('etcd runs as its user, without capabilities, and writes only its directory', () => {
  const service = { argv: ['etcd'], user: { name: 'etcd' } } as unknown as Service
  const expected = ['User=etcd', 'CapabilityBoundingSet=', 'ProtectSystem=strict', 'ReadWritePaths=/store/member']
  expect(storeUnit(service, '/store/member').split('\n')).toEqual(expect.arrayContaining(expected))
})

test('etcd and its keeper outlast containers without memory, also with the unit of an earlier version', () => {
  const service = { argv: ['etcd'], user: null } as unknown as Service
  for (const unit of [storeUnit(service, '/store/member'), keeperUnit(service), withStoreProtections('[Service]\n')]) {
    expect(unit).toContain('\nOOMScoreAdjust=-900\nSystemCallFilter=@system-service\nSystemCallErrorNumber=EPERM\n')
    expect(withStoreProtections(unit)).toBe(unit)
  }
  expect(withStoreProtections('[Service]\nOOMScoreAdjust=0\n')).not.toContain('-900')
})

test('an upgrade shortens the interval of the log limit, unless the operator has changed that limit', () => {
  const unitWith = (interval: string, burst: number) =>
    withStoreProtections(`[Service]\nLogRateLimitIntervalSec=${interval}\nLogRateLimitBurst=${burst}\n`)
  expect(unitWith('5min', 100)).toContain('\nLogRateLimitIntervalSec=10s\nLogRateLimitBurst=10\n')
  expect(unitWith('5min', 100)).not.toContain('5min')
  expect(unitWith('5min', 999)).toContain('\nLogRateLimitIntervalSec=5min\nLogRateLimitBurst=999\n')
})

test('the unit of a keeper of 0.12.0 gets what the gate needs, once', () => {
  const present = keeperUnit({ argv: ['node'] } as unknown as Service)
  const stored = present.replace(/^.*chroot.*\n/gim, '').replace('RestartSec=1', 'RestartSec=5')
  expect(stored).not.toContain('CAP_SETUID')
  expect([withKeeperSettings(stored), withKeeperSettings(present)]).toEqual([present, present])
})
