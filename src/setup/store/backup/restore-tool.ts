// Chooses the program that makes the data of a member from a snapshot. It may come from another package than etcd.

import { isInstalled, MissingProgramError, run } from '../../../host/command.ts'
import { installCommand } from '../../../host/packages.ts'
import { setupError } from '../../changes/record.ts'
import { isAtLeast, minorsAhead } from '../etcd/version.ts'

export interface RestoreTool {
  readonly program: string
  /** False if it has another minor version than etcd, which may then not open the data. */
  readonly matchesEtcd: boolean
}

export const INSTALL_RESTORE_TOOL = 'put etcdutl from the release of that etcd into PATH; before 3.5 it is etcdctl'

/** @throws FlanneletteError `host-command` without a tool, `setup-failed` if none fits this version of etcd */
export async function findRestoreTool(etcdVersion: string): Promise<RestoreTool> {
  const programs = ['etcdutl', 'etcdctl'].filter((program) => isInstalled(program))
  const needsEtcdutl = isAtLeast(etcdVersion, '3.6')
  if (programs.length === 0 && !needsEtcdutl)
    throw new MissingProgramError('etcdctl', 'is missing', installCommand(['etcd-client']))
  const tools: RestoreTool[] = []
  for (const program of programs) {
    const output = await run(['env', 'ETCDCTL_API=3', program, 'version'])
    const version = /version: (\d+\.\d+)/.exec(output)?.[1] ?? '0.0'
    // etcd 3.6 crashes on the data that 3.4 writes, and its own etcdctl cannot restore.
    if (needsEtcdutl && !isAtLeast(version, '3.5')) continue
    if (program === 'etcdctl' && isAtLeast(version, '3.6')) continue
    tools.push({ program, matchesEtcd: minorsAhead(version, etcdVersion) === 0 })
  }
  const tool = tools.find(({ matchesEtcd }) => matchesEtcd) ?? tools[0]
  if (tool !== undefined) return tool
  throw setupError(
    `this host has no etcdutl that can restore a backup for its etcd ${etcdVersion}`,
    INSTALL_RESTORE_TOOL,
  )
}
