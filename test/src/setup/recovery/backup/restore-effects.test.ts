// Which network config a restore keeps when the node of its host has a newer one than the backup.
import { expect, test } from 'vitest'
import { silentLog } from '../../../../../src/base/log.ts'
import { StateDirectory } from '../../../../../src/model/state/state-directory.ts'
import type { Backup } from '../../../../../src/setup/recovery/backup/backup-format.ts'
import { restoreEffects } from '../../../../../src/setup/recovery/backup/restore-effects.ts'
import { hostLease } from '../../../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { keyOf } from '../../../../support/host/wireguard-leases.ts'

const withBackend = (Backend: object) => JSON.stringify({ Network: '10.244.0.0/16', Backend })
const OF_NODE = withBackend({ Type: 'wireguard', PSK: keyOf(2) })

test.each([
  ['no encryption', { Type: 'vxlan' }, OF_NODE],
  ['no PSK', { Type: 'wireguard' }, OF_NODE],
  ['an earlier PSK', { Type: 'wireguard', PSK: keyOf(1) }, OF_NODE],
  ['the same PSK', { Type: 'wireguard', PSK: keyOf(2), ListenPort: 7 }, null],
])('the PSK of the node outlasts a backup with %s', (_name, backend, kept) => {
  const stateDirectory = temporaryDirectory()
  new StateDirectory(stateDirectory, silentLog).writeLease({ lease: hostLease(1), config: OF_NODE })
  const backup = { networkConfig: withBackend(backend), createdAt: null, invitations: [] } as unknown as Backup
  expect(restoreEffects(backup, stateDirectory, null).keptConfig).toBe(kept)
})
