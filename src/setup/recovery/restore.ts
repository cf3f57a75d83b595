// `flannelette init --restore`: makes this host the first host of the network in a backup. The usual `init` follows.

import { existsSync } from 'node:fs'
import { readOwnFile } from '../../base/own-file.ts'
import { type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { sanitize } from '../../base/text.ts'
import { selectUnderlay } from '../../host/underlay/select.ts'
import type { SetupRole } from '../../model/status/setup-role.ts'
import { THEN_REPEAT } from '../changes/common-steps.ts'
import { NodeOptions } from '../changes/node-options.ts'
import { exclusively, SetupRecord, setupError } from '../changes/record.ts'
import { hasStore, parseStoreRecord, STORE_DIRECTORY } from '../etcd/layout.ts'
import { prepareFirstHost } from '../init.ts'
import { refuseClone } from '../members/member-host.ts'
import { findEtcd } from '../members/prepare.ts'
import { nodeEtcd, recordMember } from '../members/store-services.ts'
import { CA_FILE, HostSetup, type SetupRequest } from '../node/host-setup.ts'
import { findInterfaceTo } from '../node/underlay.ts'
import { STORE_SERVICE } from '../services/service.ts'
import { serviceManager } from '../services/service-manager.ts'
import type { Backup } from './backup/backup-format.ts'
import type { RestorePlan, UnpackedBackup } from './backup/restore-plan.ts'
import { withBackup } from './backup/restore-snapshot.ts'
import { restoreStore } from './backup/restore-store.ts'

/** @param file a path, or `-` for standard input */
export function restoreFirstHost(request: SetupRequest, file: string, agrees: RestorePlan['agrees']): Promise<void> {
  const source = { file, directory: STORE_DIRECTORY, signal: request.signal }
  return exclusively(() => withBackup(source, (unpacked) => restoreHost(request, unpacked, agrees)))
}

async function restoreHost(
  request: SetupRequest,
  unpacked: UnpackedBackup,
  agrees: RestorePlan['agrees'],
): Promise<void> {
  const { report, clock, signal, readUnitStart } = request
  const { backup } = unpacked
  const etcd = findEtcd()
  const record = SetupRecord.read()
  const hasOtherCa = existsSync(CA_FILE) && readOwnFile(CA_FILE) !== backup.ca
  if (record !== null && (record.kind.role === 'external' || hasOtherCa)) {
    const leave = sh`flannelette leave ${hasStore(STORE_DIRECTORY) ? ['--delete-store'] : []}`
    const remedy = steps(step('To give up the current network, leave it.', leave), THEN_REPEAT)
    throw setupError('this host and the backup belong to different networks', remedy)
  }
  const services = serviceManager(record?.kind.manager ?? 'systemd', clock)
  const service = { isRunning: () => services.isRunning(STORE_SERVICE), stop: () => services.stop(STORE_SERVICE) }
  await refuseClone(STORE_DIRECTORY, { isConfirmed: true })
  await refuseUnfitHost(request, record?.kind.role ?? 'first', backup)
  const node = record?.has('node') ? new NodeOptions(readUnitStart).run : null
  const ofNode = {
    knownEndpoints: node === null ? [] : nodeEtcd(node).endpoints,
    stateDirectory: node?.stateDirectory ?? null,
  }
  if (record !== null) recordMember(record)
  await restoreStore({
    ...unpacked,
    ...ofNode,
    directory: STORE_DIRECTORY,
    etcd,
    service,
    agrees,
    report,
    clock,
    signal,
  })
  if (record?.kind.role !== 'joined') return
  record.changeRole('first')
  report.changed('made this host the first host of the network')
}

/** Makes the checks of the `init` that follows, because nothing undoes a restore. Changes nothing. */
async function refuseUnfitHost(request: SetupRequest, role: SetupRole, backup: Backup): Promise<void> {
  const { address, port } = parseStoreRecord(backup.record, 'the backup')
  const warnings: Remedy[] = []
  const report = { changed() {}, note() {}, warn: (sentence: Remedy) => void warnings.push(sentence) }
  const setup = new HostSetup(role, { ...request, storePort: port, report })
  try {
    await setup.run(async () => {
      const choosesInterface = !setup.isRepeated && !setup.options.namesUnderlay
      if (choosesInterface && (await findInterfaceTo(address)) === undefined) {
        request.report.warn(
          `the first host had ${sanitize(address)}, and this host is not in that network, so the store and its tunnel move to another network. ` +
            'If the old network was a VPN, bring the VPN up first, or name its interface with --iface.',
        )
      }
      await prepareFirstHost(setup, port, address)
      // A host that is a node already is not checked again, but its flags may be new.
      const hasFlags = Object.keys(request.flags).length > 0
      if (hasFlags) await selectUnderlay(setup.options.run, { families: 'ipv4', podPrefixes: [], previous: [] })
      if (backup.networkConfig !== null) await setup.check(backup.networkConfig, false)
    })
  } catch (error) {
    // Without a refusal `init` gives these warnings.
    for (const sentence of warnings) request.report.warn(sentence)
    throw error
  }
}
