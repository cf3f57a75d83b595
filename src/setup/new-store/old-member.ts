// Ends the member that a host has of a store which its node no longer uses.
import { existsSync, mkdtempSync, renameSync } from 'node:fs'
import { orNull } from '../../base/or-null.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { undoChange } from '../changes/undo.ts'
import { recordMember } from '../member/store-services.ts'
import { CA_FILE, type HostSetup } from '../node/host-setup.ts'
import { KEEPER_SERVICE, STORE_SERVICE } from '../services/service.ts'
import { unitPath } from '../services/units.ts'
import { hasStore, STORE_DIRECTORY, storePaths } from '../store/etcd/layout.ts'
import { pinOf } from '../store/logins/token.ts'
import { isFurtherMember } from '../store/members/further-member.ts'

export async function hasMemberOfOtherStore({ record, services }: HostSetup): Promise<boolean> {
  // A store that `leave` has kept for a later `init` is not in service.
  const wasFirst = hasStore(STORE_DIRECTORY) && (record.has('store') || (await services.isRunning(STORE_SERVICE)))
  if (!wasFirst && !isFurtherMember(STORE_DIRECTORY)) return false
  // A damaged file proves nothing.
  return orNull(() => pinOf(readOwnFile(storePaths(STORE_DIRECTORY).memberCa)) !== pinOf(readOwnFile(CA_FILE))) === true
}

/** Nothing undoes this. The data are kept, because they may be the last copy. */
export async function retireMember(setup: HostSetup): Promise<void> {
  const { record, services, request } = setup
  const undo = (targets: readonly string[]): Promise<void> =>
    record.undoTargets(targets, (change) => undoChange(change, { ...request, services }))
  setup.commit('the removal of the old member')
  recordMember(record)
  await undo([KEEPER_SERVICE, STORE_SERVICE].flatMap((name) => [name, unitPath(name)]))
  if (existsSync(STORE_DIRECTORY)) {
    const aside = mkdtempSync(`${STORE_DIRECTORY}.old-`)
    renameSync(STORE_DIRECTORY, aside)
    request.report.changed(
      `stopped the member of the old store; to delete its data and keys: ${shellCommand('rm', '-r', aside)}`,
    )
  }
  await undo([STORE_DIRECTORY])
}
