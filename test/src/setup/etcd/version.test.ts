// Which etcd may run a member.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { readEtcdVersion, refuseOtherVersion } from '../../../../src/setup/etcd/version.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test.each([
  ['3.4.23', ['3.4.42']],
  ['3.5.16', ['3.4.23']],
  ['3.4.23', ['3.5.16', '3.4.23']],
  ['3.10.0', ['3.9.1']],
])('etcd %s may run beside %j', (own, members) => {
  expect(() => refuseOtherVersion(own, members)).not.toThrow()
})

test.each([
  ['3.4.23', ['3.5.16']],
  ['3.6.9', ['3.5.16', '3.4.23']],
  ['4.5.0', ['3.5.16']],
])('etcd %s is refused beside %j', (own, members) => {
  expect(() => refuseOtherVersion(own, members)).toThrow(`this host has etcd ${own}, which is not compatible`)
})

test('an etcd without learners is refused', async () => {
  const etcd = `${temporaryDirectory()}/etcd`
  writeFileSync(etcd, '#!/bin/sh\necho etcd Version: 3.3.25\n', { mode: 0o755 })
  await expect(readEtcdVersion(etcd)).rejects.toThrow(/has version 3\.3\.25, and the store needs 3\.4 or later/)
})
