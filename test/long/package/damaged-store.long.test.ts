// `init --restore` while systemd restarts an etcd that crashes on its data.
// @module-tag debian-etcd
import { copyFileSync, realpathSync } from 'node:fs'
import { expect, test } from 'vitest'
import { STORE_DIRECTORY, storePaths } from '../../../src/setup/etcd/layout.ts'
import { etcdFolder } from '../../support/etcd/etcd-versions.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { CONTAINER_ROOTS, Switch } from '../../support/package/container-host.ts'
import { NetworkHost } from '../../support/package/network-host.ts'
import { packageObstacle, packDeb } from '../../support/package/release.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const DATA = `${storePaths(STORE_DIRECTORY).data}/member`
const DAMAGES = [`truncate -s 100 ${DATA}/snap/db`, `rm -r ${DATA}/wal`]

test('damaged data are set aside, and the running node keeps its subnet', async (context) => {
  const root = CONTAINER_ROOTS[12]
  const obstacle = packageObstacle(root)
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  copyFileSync(await packDeb(ROOT), `${shared}/head.deb`)
  copyFileSync(realpathSync(`${etcdFolder('3.4')}/etcdctl`), `${shared}/etcdctl`)
  const host = await NetworkHost.boot({ name: 'host1', port: 1, address: '192.0.2.10', root }, new Switch(), shared)
  await host.run('cp /mnt/etcdctl /usr/bin; dpkg -i /mnt/head.deb; flannelette init; flannelette backup network.backup')
  const { subnet } = (await host.status()).status.lease!

  for (const damage of DAMAGES) {
    const token = await host.run('flannelette token --replace -q')
    await host.run(`systemctl stop flannelette-etcd; ${damage}; systemctl start --no-block flannelette-etcd`)
    expect(await host.agree('flannelette init --restore network.backup'), damage).toContain('damaged data aside')
    await host.run('flannelette status --wait --for healthy --timeout 2m')
    await host.run('systemctl is-active flannelette-etcd; systemctl is-active flannelette-etcd-keeper')
    expect((await host.status()).status.lease?.subnet).toBe(subnet)
    expect(await host.run('flannelette token -q'), 'a restore ends all tokens').not.toBe(token)
  }
})
