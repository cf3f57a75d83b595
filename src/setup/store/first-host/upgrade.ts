// Gives a store of an earlier version what this version needs. A repetition writes nothing.
import type { Etcd3 } from 'etcd3'
import { publishMembers } from '../etcd/member-keys.ts'
import { GRANTS } from '../logins/accounts.ts'

/** Call it as root. It creates no user: the operator may have ended the shared login. */
export async function upgradeStore(etcd: Etcd3): Promise<void> {
  await grantMissingRights(etcd)
  await publishMembers(etcd)
}

/** Each change of a role ends the logins of all nodes, so a right that exists is not granted again. */
async function grantMissingRights({ auth }: Etcd3): Promise<void> {
  const { roles } = await auth.roleList()
  for (const [name, grants] of Object.entries(GRANTS)) {
    if (!roles.includes(name)) await auth.roleAdd({ name })
    const { perm: granted } = await auth.roleGet({ role: name })
    for (const [permType, { from, to }] of grants) {
      const perm = { permType, key: Buffer.from(from), range_end: Buffer.from(to ?? '') }
      const exists = granted.some(({ key, range_end }) => key.equals(perm.key) && range_end.equals(perm.range_end))
      if (!exists) await auth.roleGrantPermission({ name, perm })
    }
  }
}
