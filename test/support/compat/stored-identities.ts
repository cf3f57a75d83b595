// The checks that this build opens the formats that began with version 0.6.0. Each tells a host or a store from its copy.
import type { Etcd3 } from 'etcd3'
import { expect } from 'vitest'
import { StoreHistory } from '../../../src/daemon/store/etcd/store-history.ts'
import { formatHolder, LAST_HOLDERS_PREFIX } from '../../../src/model/lease/holder.ts'
import { readHolders } from '../../../src/setup/store/first-host/last-holders.ts'
import { readMemberHost } from '../../../src/setup/store/members/member-host.ts'
import { RecordingLog } from '../host/recording-log.ts'
import type { Files, FormatCheck } from './format-check.ts'

export const IDENTITY_CHECKS = {
  'last leases seen': (files, directory) => {
    const { Cluster, Revision, Created } = JSON.parse(files['seen-leases.json']!)
    const hasGoneBackAt = (revision: number): boolean => {
      const history = new StoreHistory(directory, new RecordingLog())
      history.observe({ clusterId: Cluster, revision, created: Created }, false)
      return history.hasGoneBack
    }
    expect(Created).toHaveLength(1)
    expect([hasGoneBackAt(Revision), hasGoneBackAt(Revision - 1)]).toEqual([false, true])
  },
  'last holder in etcd': async (files) => {
    const keys: Files = JSON.parse(files['etcd.json']!)
    const kvs = Object.entries(keys).map(([key, value]) => ({ key: Buffer.from(key), value: Buffer.from(value) }))
    const query = { prefix: () => query, sort: () => query, exec: async () => ({ kvs }) }
    const records = await readHolders({ getAll: () => query } as unknown as Etcd3, LAST_HOLDERS_PREFIX)
    expect(records).toHaveLength(1)
    const { key, holder } = records[0]!
    expect(JSON.parse(formatHolder(holder))).toMatchObject(JSON.parse(keys[LAST_HOLDERS_PREFIX + key]!))
  },
  'host of a member': (files, directory) => {
    const { machine } = JSON.parse(files['host.json']!)
    expect(readMemberHost(directory)).toEqual({ machine, address: '192.0.2.1' })
  },
} satisfies Record<string, FormatCheck>
