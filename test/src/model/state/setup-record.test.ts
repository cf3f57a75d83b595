// The role of a node, as the daemon reads it from the record of `init` and `join`.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { readSetupRole } from '../../../../src/model/state/setup-record.ts'
import { SETUP_ROLES } from '../../../../src/model/status/setup-role.ts'
import { SetupRecord } from '../../../../src/setup/changes/record.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const STATE = '/var/lib/flannelette'

function recordWith(text: string): string {
  const path = `${temporaryDirectory()}/setup.json`
  writeFileSync(path, text)
  return path
}

test.each(SETUP_ROLES)('the role %s holds from the start of the node, and for no other daemon of the host', (role) => {
  const path = `${temporaryDirectory()}/setup.json`
  const record = new SetupRecord({ role, manager: 'systemd' }, path)
  record.add({ kind: 'directory', target: STATE })
  expect(readSetupRole(STATE, path)).toBeNull()
  record.add({ kind: 'node', target: STATE, netfilter: null })
  expect(readSetupRole(`${STATE}/`, path)).toBe(role)
  expect(readSetupRole('/run/flannelette/lab/host1', path)).toBeNull()
})

test('the record of version 0.3.0 gives the role', () => {
  const changes = [{ kind: 'node', target: STATE, netfilter: [] }]
  const path = recordWith(JSON.stringify({ version: 1, role: 'joined', manager: 'systemd', changes }))
  expect(readSetupRole(STATE, path)).toBe('joined')
})

test('a missing or damaged record gives no role, and no error', () => {
  expect(readSetupRole(STATE, `${temporaryDirectory()}/setup.json`)).toBeNull()
  for (const text of ['', '{"role":', '[]', '{"role":"first","changes":[null,{"kind":"node"}]}']) {
    expect(readSetupRole(STATE, recordWith(text))).toBeNull()
  }
})
