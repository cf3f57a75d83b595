// Entries of the store that hold no lease, from etcd and from a directory, as the status lists them.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { statusOf } from '../../../../src/daemon/observe/status-file.ts'
import { EtcdStore } from '../../../../src/daemon/store/etcd/etcd-store.ts'
import { FileStore } from '../../../../src/daemon/store/file/file-store.ts'
import { formatLeaseValue } from '../../../../src/model/lease/flannel-json.ts'
import type { LeaseStore } from '../../../../src/model/lease/lease-store.ts'
import { messageOf } from '../../../../src/model/status/conditions.ts'
import { EXAMPLES, unreadableCondition, unreadableLeases } from '../../../../src/model/status/unreadable-leases.ts'
import { etcdOptionsFor } from '../../../support/etcd/etcd-harness.ts'
import { StubEtcd } from '../../../support/etcd/stub-etcd.ts'
import { CONFIG, type Host, makeHost } from '../../../support/host/agent-host.ts'
import { peerLease } from '../../../support/host/peer-lease.ts'

const VALUE = formatLeaseValue(peerLease('10.244.2.0/24', '192.0.2.2', '0a:00:00:00:00:02').attributes)

/** Starts a node on the store. Returns a function that reads the unreadable leases from its status. */
async function startNode(host: Host, store: LeaseStore) {
  const { agent } = host.boot({ store })
  const starting = agent.start()
  await host.clock.advance(1000)
  await starting
  return async () => {
    await host.clock.advance(2000)
    return statusOf(agent.report(), host).unreadableLeases
  }
}

describe('in etcd', () => {
  test('entries are listed by key with the reason, even ones that were readable before, until they are corrected or deleted', async () => {
    const host = makeHost()
    const etcd = new StubEtcd(host.clock)
    etcd.put('/net/config', CONFIG)
    etcd.put('/net/subnets/10.244.2.0-24', VALUE)
    const { clock, log } = host
    const unreadable = await startNode(
      host,
      new EtcdStore(etcdOptionsFor(['http://192.0.2.10:2379'], '/net'), etcd, { clock, log, random: () => 0 }),
    )
    expect(await unreadable()).toEqual({ count: 0, examples: [] })
    etcd.put('/net/subnets/10.244.2.0-24', '{"PublicIP":')
    etcd.put('/net/subnets/backup\x1b[2J', VALUE)
    expect(await unreadable()).toEqual({
      count: 2,
      examples: [
        { key: '/net/subnets/10.244.2.0-24', why: expect.stringMatching(/^line 1, column \d+: /) },
        { key: '/net/subnets/backup\\x1b[2J', why: 'its name is not a lease key such as 10.244.1.0-24' },
      ],
    })
    etcd.put('/net/subnets/10.244.2.0-24', VALUE)
    etcd.delete('/net/subnets/backup\x1b[2J')
    expect(await unreadable()).toEqual({ count: 0, examples: [] })
  })
})

describe('in a directory', () => {
  test('entries are listed by path with the reason, until they are corrected or deleted', async () => {
    const host = makeHost()
    const subnets = `${host.directory}/store/subnets`
    mkdirSync(subnets, { recursive: true })
    writeFileSync(`${host.directory}/store/config`, CONFIG)
    writeFileSync(`${subnets}/10.244.2.0-24`, '{"Publ')
    mkdirSync(`${subnets}/lost+found`)
    const { clock, log } = host
    const unreadable = await startNode(host, new FileStore(`${host.directory}/store`, { clock, log, random: () => 0 }))
    const found = await unreadable()
    expect(found?.count).toBe(2)
    expect(found?.examples).toEqual(
      expect.arrayContaining([
        { key: `${subnets}/10.244.2.0-24`, why: expect.stringMatching(/^line 1, column \d+: /) },
        { key: `${subnets}/lost+found`, why: 'it is not a regular file' },
      ]),
    )
    writeFileSync(`${subnets}/10.244.2.0-24`, `${VALUE}\n`)
    rmSync(`${subnets}/lost+found`, { recursive: true })
    expect(await unreadable()).toEqual({ count: 0, examples: [] })
  })
})

describe('the message', () => {
  const entry = (name: string, why = 'it is no lease') => ({ key: null, name, why })
  const wordsOf = (...names: string[]) => {
    const found = unreadableCondition(unreadableLeases(names.map((name) => entry(name))))
    return found === null ? null : messageOf(found)
  }

  test('no entry is no condition; one entry, or the first of several, is named', () => {
    expect(wordsOf()).toBeNull()
    expect(wordsOf('/net/subnets/x')).toBe('the lease /net/subnets/x in the store cannot be read: it is no lease')
    expect(wordsOf('/a', '/b')).toBe('2 leases in the store cannot be read, such as /a: it is no lease')
  })

  test('a thousand entries with long names take bounded space, without control characters', () => {
    const long = '\x1b]0;x\x07\u202e'.repeat(1000)
    const unreadable = unreadableLeases(Array.from({ length: 1000 }, () => entry(long, long)))
    expect([unreadable.count, unreadable.examples.length]).toEqual([1000, EXAMPLES])
    const words = messageOf(unreadableCondition(unreadable)!)
    expect(words).toMatch(/^1000 leases in the store cannot be read, such as \\x1b\]0;x\\x07\\u202e.*…: \\x1b.*…$/)
    expect(words.length).toBeLessThan(2000)
    expect(JSON.stringify(unreadable).length).toBeLessThan(10_000)
  })
})
