// A new address of a member. An old etcd lets a learner vote after that update, which can cost the store its quorum.
import type { Etcd3 } from 'etcd3'
import { expect, test, vi } from 'vitest'
import { updatePeerUrl } from '../../../../src/setup/members/membership.ts'

const OLD = 'https://192.0.2.2:2480'
const NEW = 'https://192.0.2.3:2480'

function clusterWith(isLearner: boolean) {
  const memberUpdate = vi.fn()
  const memberList = async () => ({ members: [{ ID: '10', peerURLs: [OLD], isLearner }] })
  return { memberUpdate, etcd: { cluster: { memberList, memberUpdate } } as unknown as Etcd3 }
}

test('a voter gets its new address, and a repetition of the old one writes nothing', async () => {
  const { etcd, memberUpdate } = clusterWith(false)
  for (const url of [OLD, NEW]) await updatePeerUrl(etcd, 'a', url)
  expect(memberUpdate.mock.calls).toEqual([[{ ID: '10', peerURLs: [NEW] }]])
})

test('a learner gets no new address', async () => {
  const { etcd, memberUpdate } = clusterWith(true)
  await expect(updatePeerUrl(etcd, 'a', NEW)).rejects.toMatchObject({ code: 'setup-failed' })
  expect(memberUpdate).not.toHaveBeenCalled()
})
