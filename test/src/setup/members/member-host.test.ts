// Whether the member in a directory came with a copy of a disk. test/long/setup/ has the original that runs.
import { expect, test } from 'vitest'
import { readMachineId } from '../../../../src/host/machine-id.ts'
import { storePaths, writePrivateFile } from '../../../../src/setup/etcd/layout.ts'
import { memberConfig } from '../../../../src/setup/etcd/member-config.ts'
import { detectClone, readMemberHost } from '../../../../src/setup/members/member-host.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

function memberOf(machine: string | null): string {
  const directory = temporaryDirectory()
  const { config, host } = storePaths(directory)
  writePrivateFile(config, memberConfig({ directory, address: '198.18.77.1', port: 2479 }))
  writePrivateFile(host, JSON.stringify({ version: 1, machine, address: null }))
  return directory
}

test('a member at a new address is a copy on another machine, unless the operator confirms the move', async (context) => {
  if (readMachineId() === null) context.skip('not applicable: this machine has no ID')
  expect(await detectClone(memberOf(readMachineId()))).toBeNull()
  expect((await detectClone(memberOf('other')))?.message).toContain('a copy of the member on 198.18.77.1')
  expect(await detectClone(memberOf('other'), { isConfirmed: true })).toBeNull()
})

test('a record with further fields is read', () => {
  const directory = temporaryDirectory()
  const host = { machine: 'one', address: '198.18.77.1' }
  writePrivateFile(storePaths(directory).host, JSON.stringify({ version: 1, ...host, later: true }))
  expect(readMemberHost(directory)).toEqual(host)
})
