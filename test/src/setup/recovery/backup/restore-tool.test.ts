// Which program may restore a snapshot for which etcd.
import { symlinkSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { findRestoreTool } from '../../../../../src/setup/recovery/backup/restore-snapshot.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'

function install(versions: object): void {
  const folder = temporaryDirectory()
  symlinkSync('/usr/bin/env', `${folder}/env`)
  for (const [program, version] of Object.entries(versions)) {
    writeFileSync(`${folder}/${program}`, `#!/bin/sh\necho ${program} version: ${version}\n`, { mode: 0o755 })
  }
  vi.stubEnv('PATH', folder)
  onTestFinished(() => void vi.unstubAllEnvs())
}

test.each([{ etcdctl: '3.4.23' }, { etcdctl: '3.6.5' }, {}])('etcd 3.6 is refused with %j', async (versions) => {
  install(versions)
  await expect(findRestoreTool('3.6.5')).rejects.toThrow('has no etcdutl')
})

test.each([
  ['3.6.5', { etcdctl: '3.4.23', etcdutl: '3.6.5' }, 'etcdutl', true],
  ['3.4.23', { etcdctl: '3.4.23', etcdutl: '3.6.5' }, 'etcdctl', true],
  ['3.5.16', { etcdctl: '3.4.23' }, 'etcdctl', false],
])('etcd %s with %j uses %s', async (etcd, versions, program, matchesEtcd) => {
  install(versions)
  expect(await findRestoreTool(etcd)).toEqual({ program, matchesEtcd })
})
