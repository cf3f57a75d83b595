// What WireGuard's userspace program inherits from the daemon.
import { readFileSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { WIREGUARD_SOCKET_DIRECTORY } from '../../../../../src/config/flag-table.ts'
import { startProgram } from '../../../../../src/daemon/backend/wireguard/program-process.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'

test('the program gets the name of its device, and not the password of etcd', async () => {
  const program = `${temporaryDirectory()}/wireguard`
  writeFileSync(program, '#!/bin/sh\necho "$@" $FLANNELD_ETCD_PASSWORD >"$0.seen"\n', { mode: 0o755 })
  vi.stubEnv('FLANNELD_ETCD_PASSWORD', 'secret')
  onTestFinished(() => void vi.unstubAllEnvs())
  await startProgram('flannel-wg', { program, socketDirectory: WIREGUARD_SOCKET_DIRECTORY })
  expect(readFileSync(`${program}.seen`, 'utf8')).toBe('flannel-wg\n')
})
