// A removal in a store of three members, with the etcd of Debian 12 and that of Debian 13.
// @module-tag debian-etcd
import { EventEmitter, once } from 'node:events'
import { expect, test } from 'vitest'
import { clientOptions, withEtcd } from '../../../src/setup/etcd/client.ts'
import { verifyJoin } from '../../../src/setup/logins/redeem-token.ts'
import { PREFIX } from '../../support/etcd/etcd-network.ts'
import { firstHost, joinWith, opensConnection } from '../../support/etcd/first-host.ts'
import { threeMembers } from '../../support/etcd/three-members.ts'

const PATIENCE = { interval: 500 }

test.each(['3.4', '3.5'] as const)(
  'each member with etcd %s shuts out a removed host and an ended token',
  async (version) => {
    const { directory, line, first, second, third } = await threeMembers(version)
    const members = [first, second, third]
    const kept = await joinWith(line, 'web1', '192.0.2.3')
    const { access } = await joinWith(line, 'db1', '192.0.2.2')
    const token = await verifyJoin(line)
    const answers = (login: typeof access) => Promise.all(members.map(({ url }) => opensConnection(login, url)))
    expect([await answers(access), await answers(token)].flat()).not.toContain(false)

    const watchAt = async (url: string) => {
      const watching = new EventEmitter()
      const ended = withEtcd({ ...clientOptions(access), endpoints: [url] }, async ({ watchClient }) => {
        const stream = await watchClient.watch()
        stream.write({ create_request: { key: Buffer.from(`${PREFIX}/config`) } })
        await new Promise((resolve) =>
          stream
            .on('data', () => watching.emit('data'))
            .on('error', resolve)
            .on('end', resolve),
        )
      })
      await once(watching, 'data')
      return { ended }
    }
    const watches = await Promise.all(members.map(({ url }) => watchAt(url)))
    const host = firstHost(directory)
    expect(await host.removeNode('db1', '--yes')).toMatchObject({ outcome: 'removed', warnings: [] })
    await Promise.all(watches.map(({ ended }) => ended))
    for (const login of [access, token])
      await expect.poll(() => answers(login), PATIENCE).toEqual([false, false, false])
    expect(await answers(kept.access)).toEqual([true, true, true])
    expect(members.map(({ process }) => process.starts)).toEqual([1, 1, 1])
    expect((await kept.store.renew(kept.lease)).revision).toBeGreaterThan(kept.lease.revision)

    // A member that is off meanwhile learns of it after its start.
    const nextToken = await verifyJoin(await host.token())
    await third.process.stop()
    await host.token('--replace')
    third.process.start()
    await third.serves()
    await expect.poll(() => answers(nextToken), PATIENCE).toEqual([false, false, false])

    // A member without its keeper serves nobody, so it cannot serve a removed host.
    await second.keeper.stop()
    await expect.poll(() => answers(kept.access), PATIENCE).toEqual([true, false, true])
  },
)
