// Connects a migration from etcd's v2 key space to the servers of the flags, for `flannelette migrate`.
import { systemClock } from '../../base/clock.ts'
import { silentLog } from '../../base/log.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { EtcdConnection } from './etcd/connection.ts'
import { readV2Keys } from './etcd/v2-keys.ts'
import { type KeyCopy, type MigrationPlan, planMigration, runMigration } from './etcd/v2-migration.ts'

export type { CopyState, KeyCopy } from './etcd/v2-migration.ts'

export interface Migration {
  plan(): Promise<MigrationPlan>
  run(plan: MigrationPlan): Promise<KeyCopy[]>
  close(): void
}

/** @throws FlanneletteError `usage` when a TLS file cannot be read */
export function openMigration(etcd: EtcdOptions): Migration {
  const v3 = new EtcdConnection(etcd, silentLog)
  const options = { etcd, v3, readV2: (name: string) => readV2Keys(etcd, name), clock: systemClock() }
  return { plan: () => planMigration(options), run: (plan) => runMigration(plan, options), close: () => v3.close() }
}
