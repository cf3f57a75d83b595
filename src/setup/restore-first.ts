// `flannelette init --restore`: makes this host the first host of the network in a backup. The usual `init` follows.
import { existsSync } from 'node:fs'
import { readOwnFile } from '../base/own-file.ts'
import { CA_FILE, type SetupRequest } from './host-setup.ts'
import { NodeOptions } from './node-options.ts'
import { exclusively, SetupRecord, setupError } from './record.ts'
import { Foreground } from './services/foreground.ts'
import { STORE_SERVICE } from './services/service.ts'
import { Systemd } from './services/systemd.ts'
import { readBackup } from './store/backup.ts'
import { STORE_DIRECTORY } from './store/layout.ts'
import { findEtcd } from './store/prepare.ts'
import { restoreStore } from './store/restore.ts'
import { nodeEtcd, recordMember } from './store-services.ts'

/** @param agrees asks the operator before a member is removed */
export function restoreFirstHost(
  { report, signal, readUnitStart }: SetupRequest,
  file: string,
  agrees: (question: string) => Promise<boolean>,
): Promise<void> {
  return exclusively(async () => {
    const backup = readBackup(file)
    const etcd = findEtcd()
    const record = SetupRecord.read()
    const hasOtherCa = existsSync(CA_FILE) && readOwnFile(CA_FILE) !== backup.ca
    if (record !== null && (record.kind.role === 'external' || hasOtherCa)) {
      throw setupError('this host is a node of another network than the backup', 'run flannelette leave first')
    }
    const services = record?.kind.manager === 'foreground' ? new Foreground() : new Systemd()
    const service = { isRunning: () => services.isRunning(STORE_SERVICE), stop: () => services.stop(STORE_SERVICE) }
    const knownEndpoints = record?.has('node') ? nodeEtcd(new NodeOptions(readUnitStart).run).endpoints : []
    if (record !== null) recordMember(record)
    await restoreStore({ directory: STORE_DIRECTORY, backup, etcd, service, knownEndpoints, agrees, report, signal })
    if (record?.kind.role !== 'joined') return
    record.changeRole('first')
    report.changed('made this host the first host of the network')
  })
}
