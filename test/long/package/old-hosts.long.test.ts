// The package takes over the units, the store and the Podman network that version 0.3.0 has left on Debian with systemd.
import { copyFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { archiveOfHosts, printedIn, restoreCommand } from '../../support/compat/whole-hosts.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { CONTAINER_ROOTS, Switch } from '../../support/package/container-host.ts'
import { expectAllAnswer, NetworkHost, UNTIL } from '../../support/package/network-host.ts'
import { packageObstacle, packDeb } from '../../support/package/release.ts'
import { JOIN_LINE } from '../../support/package/web-container.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const ARCHIVE = archiveOfHosts('with-systemd')
const MEMBER = '/var/lib/flannelette-etcd/member'

test('hosts of 0.3.0 keep their subnets, get keepers and logins, and keep a member that was started by hand', async (context) => {
  const root = CONTAINER_ROOTS[12]
  const obstacle = packageObstacle(root)
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  copyFileSync(await packDeb(ROOT), `${shared}/head.deb`)
  copyFileSync(ARCHIVE, `${shared}/hosts.tar.gz`)
  const lan = new Switch()
  const boot = (port: number) =>
    NetworkHost.boot({ name: `host${port}`, port, address: `192.0.2.${port}`, root }, lan, shared)
  const hosts = await Promise.all([boot(1), boot(2)])
  const [first, second] = hosts
  const onBoth = (script: (host: NetworkHost) => string) => Promise.all(hosts.map((host) => host.run(script(host))))

  await onBoth(({ name }) => restoreCommand('/mnt/hosts.tar.gz', name))
  await onBoth(() => 'systemctl daemon-reload; systemctl start flannelette-etcd')
  await onBoth(() => 'dpkg -i --force-confold /mnt/head.deb; systemctl start flannelette')
  // The package ends no login by itself. From now on it refuses an upgrade, until `init` has ended the shared login.
  for (const host of hosts) {
    await host.run('flannelette status --wait --for ready --timeout 2m')
    expect(await host.run('dpkg -i --force-confold /mnt/head.deb 2>&1 || true')).toContain('Run 0.12.0 on all hosts')
  }
  expect(await first.run('flannelette token 2>&1 || true')).toContain('flannelette init --yes')
  await expect.poll(() => first.run('flannelette doctor || true'), UNTIL).toContain('flannelette init --yes')
  await second.run(JOIN_LINE.exec(await first.run('flannelette init --yes'))![0])
  for (const host of hosts) {
    await expect.poll(() => host.run(`grep ^listen-client-urls ${MEMBER}/etcd.yaml`), UNTIL).toContain('127.0.0.1:2481')
    await host.startWeb(await host.run('flannelette podman-network'))
  }
  await expectAllAnswer(hosts)

  await onBoth(() => 'dpkg -i --force-confold /mnt/head.deb')
  await second.reboot()
  await first.reboot()
  await expectAllAnswer(hosts)
  await onBoth(
    () => 'flannelette status --wait --for healthy --timeout 2m; systemctl is-active flannelette-etcd-keeper',
  )
  const subnets = await Promise.all(hosts.map(async (host) => (await host.status()).status.lease?.subnet))
  expect(subnets).toEqual((await printedIn(ARCHIVE)).subnets)

  await second.run('podman rm --force --time 0 web')
  expect(await second.run('flannelette leave --yes 2>&1')).toContain('kept the member')
  await second.run(`test -d ${MEMBER}/data/member/wal`)
})
