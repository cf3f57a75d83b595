// What a restore keeps when the node of its host knows more than the backup.
import { expect, test } from 'vitest'
import { silentLog } from '../../../../../src/base/log.ts'
import { StateDirectory } from '../../../../../src/model/state/state-directory.ts'
import type { Backup } from '../../../../../src/setup/recovery/backup/backup-format.ts'
import { restoreEffects } from '../../../../../src/setup/recovery/backup/restore-effects.ts'
import { hostLease } from '../../../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { keyOf } from '../../../../support/host/wireguard-leases.ts'

const withBackend = (Backend: object) => JSON.stringify({ Network: '10.244.0.0/16', Backend })
const STORE = { address: '192.0.2.1', port: 2479, rootPassword: 'secret' }
const record = JSON.stringify({ version: 2, ...STORE })
const OF_NODE = withBackend({ Type: 'wireguard', PSK: keyOf(2) })

test.each([
  ['no encryption', { Type: 'vxlan' }, OF_NODE],
  ['no PSK', { Type: 'wireguard' }, OF_NODE],
  ['an earlier PSK', { Type: 'wireguard', PSK: keyOf(1) }, OF_NODE],
  ['the same PSK', { Type: 'wireguard', PSK: keyOf(2), ListenPort: 7 }, null],
])('the PSK of the node outlasts a backup with %s', (_name, backend, kept) => {
  const stateDirectory = temporaryDirectory()
  new StateDirectory(stateDirectory, silentLog).writeLease({ lease: hostLease(1), config: OF_NODE })
  const backup = { record, networkConfig: withBackend(backend), createdAt: null, invitations: [] } as unknown as Backup
  expect(restoreEffects(backup, stateDirectory, false).keptConfig).toBe(kept)
})

const invitations = [2, 3].map((host) => ({ name: `host${host}`, subnet: `10.244.${host}.0/24` }))
const backupOf = (createdAt: string) =>
  ({ record, networkConfig: OF_NODE, createdAt, invitations }) as unknown as Backup
const EARLIER = backupOf('2000-01-01T00:00:00Z')

test('a host of the backup is gone if a node that has run since then no longer knows it', async () => {
  const stateDirectory = temporaryDirectory()
  expect(restoreEffects(EARLIER, stateDirectory, false).goneHosts).toEqual([])
  await new StateDirectory(stateDirectory, silentLog).writeLeases([hostLease(1), hostLease(2)])
  expect(restoreEffects(EARLIER, stateDirectory, false).goneHosts).toEqual(['host3'])
  expect(restoreEffects(backupOf('2999-01-01T00:00:00Z'), stateDirectory, false).goneHosts).toEqual([])
})

test('only a host without the trust asks the owner to repeat removals', () => {
  const [unknown, known] = [false, true].map((knowsTrust) => restoreEffects(EARLIER, null, knowsTrust).warnings)
  expect(unknown).toEqual([expect.stringMatching(/^All tokens end.* remove-node, .* logins for host2.* host3\.$/)])
  expect(known).toEqual([expect.stringMatching(/^All tokens end.* since the backup: network set\.$/)])
})

test('a backup from the time of the shared login lacks the logins of all hosts that were upgraded since', () => {
  const shared = JSON.stringify({ version: 1, ...STORE, clientSeed: 'seed', joinPassword: 'password' })
  expect(restoreEffects({ ...EARLIER, record: shared }, null, true).warnings.at(-1)).toContain('the shared login')
  expect(restoreEffects(EARLIER, null, true).warnings.at(-1)).not.toContain('the shared login')
})
