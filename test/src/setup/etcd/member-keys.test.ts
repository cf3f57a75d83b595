// How a node learns the other members from an etcd that lets only root list them.
import type { Etcd3 } from 'etcd3'
import { expect, test } from 'vitest'
import { formatMemberEntry } from '../../../../src/model/state/store-members.ts'
import { otherEndpoints } from '../../../../src/setup/etcd/member-keys.ts'

function etcdWith(range: () => Promise<unknown>): Etcd3 {
  return { kv: { range } } as unknown as Etcd3
}

test('the keys name the voting members besides the one that answers', async () => {
  const kvs = [10, 11, 12].map((id) => ({
    key: Buffer.from(`/flannelette/members/${id.toString(16)}`),
    value: Buffer.from(
      formatMemberEntry({ url: `https://192.0.2.${id}:2479`, keyId: null, isFirst: false, isLearner: id === 12 }),
    ),
  }))
  const etcd = etcdWith(async () => ({ header: { member_id: '10' }, kvs }))
  expect(await otherEndpoints(etcd)).toEqual(['https://192.0.2.11:2479'])
})
