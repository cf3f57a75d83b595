// A member that promotes itself while the keeper of the first host creates its login.
// @module-tag etcd
import { expect, test } from 'vitest'
import { withEtcd } from '../../../src/setup/etcd/client.ts'
import { rootOptions } from '../../../src/setup/logins/root-login.ts'
import { promoteMember, respondingId } from '../../../src/setup/members/membership.ts'
import { createOwnStore } from '../../support/etcd/own-store.ts'

test('it may try again while its user is missing, and while that user has no role', async () => {
  const root = rootOptions((await createOwnStore()).directory)
  const id = await withEtcd(root, respondingId)
  const login = { ...root, username: 'newcomer', password: 'secret' }
  const pending = { retryable: true, message: expect.stringContaining('has not created the login') }
  await expect(promoteMember(login, id)).rejects.toMatchObject(pending)

  await withEtcd(root, ({ auth }) => auth.userAdd({ name: login.username, password: login.password }))
  await expect(promoteMember(login, id)).rejects.toMatchObject(pending)

  await withEtcd(root, ({ auth }) => auth.userGrantRole({ user: login.username, role: 'root' }))
  await expect(promoteMember(login, id)).resolves.toBeUndefined()
})
