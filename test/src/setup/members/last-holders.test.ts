// The notes that the keeper makes of what hosts have written.
import type { Etcd3, IRangeRequest } from 'etcd3'
import { expect, test } from 'vitest'
import { DEPARTED_HOLDER, LAST_HOLDERS_PREFIX } from '../../../../src/model/lease/holder.ts'
import { noteLastHolders } from '../../../../src/setup/members/last-holders.ts'
import { NETWORK } from '../../../support/gate/rights.ts'

/** Lets each host hold its key for one round of the keeper. Resolves with the key and the address of each note. */
async function notesAfter(holders: [key: string, address: string, end?: 'departs'][]): Promise<string[]> {
  const values = new Map<string, string>()
  const under = (prefix: string) => [...values].filter(([key]) => key.startsWith(prefix))
  const range = async ({ key: prefix }: IRangeRequest) => ({
    kvs: under(String(prefix)).map(([key, value]) => ({ key, value })),
  })
  const etcd = {
    kv: { range },
    get: (key: string) => ({ string: () => values.get(key) }),
    put: (key: string) => ({ value: (value: string) => values.set(key, value) }),
    delete: () => ({ key: (key: string) => values.delete(key) }),
  }
  for (const [key, Address, end] of holders) {
    values.set(`${NETWORK}/names/${key}`, JSON.stringify({ Version: 1, Address }))
    await noteLastHolders(etcd as unknown as Etcd3)
    if (end === 'departs') values.set(`${NETWORK}/names/${key}`, DEPARTED_HOLDER)
    else values.delete(`${NETWORK}/names/${key}`)
  }
  return under(LAST_HOLDERS_PREFIX).map(
    ([key, note]) => `${key.slice(LAST_HOLDERS_PREFIX.length)} ${JSON.parse(note).Address}`,
  )
}

test('an IPv4 subnet keeps one note, whatever IPv6 subnets its holders have had', async () => {
  const notes = await notesAfter([
    ['10.244.2.0-24', '192.0.2.9'],
    ['10.244.1.0-24&fd00:1::-64', '192.0.2.1'],
    ['10.244.1.0-24&fd00:2::-64', '192.0.2.2'],
  ])
  expect(notes).toEqual(['10.244.2.0-24 192.0.2.9', '10.244.1.0-24&fd00:2::-64 192.0.2.2'])
})

test('a host that publishes the name and the address of an absent one does not delete its note', async () => {
  const notes = await notesAfter([
    ['10.244.1.0-24', '192.0.2.1'],
    ['10.244.2.0-24', '192.0.2.1'],
  ])
  expect(notes).toEqual(['10.244.1.0-24 192.0.2.1', '10.244.2.0-24 192.0.2.1'])
})

test('a host that has left, and returns with another subnet, keeps only the new note', async () => {
  const notes = await notesAfter([
    ['10.244.1.0-24', '192.0.2.1', 'departs'],
    ['10.244.2.0-24', '192.0.2.1'],
  ])
  expect(notes).toEqual(['10.244.2.0-24 192.0.2.1'])
})

test('the record of a host that is leaving does not replace the note of its subnet', async () => {
  const notes = await notesAfter([
    ['10.244.1.0-24', '192.0.2.1'],
    ['10.244.1.0-24', '0.0.0.0'],
  ])
  expect(notes).toEqual(['10.244.1.0-24 192.0.2.1'])
})

test('a large record is not copied', async () => {
  expect(await notesAfter([['10.244.1.0-24', 'x'.repeat(2000)]])).toEqual([])
})
