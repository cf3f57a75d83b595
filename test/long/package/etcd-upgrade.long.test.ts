// The procedures of docs/store.md, with systemd: three members go from the etcd of Debian 12 to that of Debian 13, and the
// first host then continues alone.
// @module-tag debian-etcd
import { copyFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parseToken, tokenLogin } from '../../../src/setup/logins/token.ts'
import { TaskPage } from '../../support/docs/task-page.ts'
import { etcdFolder } from '../../support/etcd/etcd-versions.ts'
import { joinLineIn } from '../../support/host/setup-steps.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { CONTAINER_ROOTS, Switch } from '../../support/package/container-host.ts'
import { NetworkHost, UNTIL } from '../../support/package/network-host.ts'
import { packageObstacle, packDeb } from '../../support/package/release.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

/** dpkg renames the new file over the old one. */
const INSTALL_ETCD = 'cp /mnt/etcd /usr/bin/etcd.dpkg-new; mv /usr/bin/etcd.dpkg-new /usr/bin/etcd'
const ETCDCTL = '/mnt/etcdctl --command-timeout 20s --dial-timeout 20s'
const AS_ROOT = '. /var/lib/flannelette-etcd/etcdctl.env'

async function outputOf(host: NetworkHost, commands: string): Promise<string> {
  return (await host.run(`{ ${commands}\n} 2>&1 || true`)).replace(/\s+/g, ' ')
}

test('a store is upgraded member by member, and outlives its quorum', { timeout: 1_200_000 }, async (context) => {
  const root = CONTAINER_ROOTS[12]
  const obstacle = packageObstacle(root)
  if (obstacle !== null) context.skip(obstacle)
  const page = new TaskPage('docs/store.md', 'docs/repairs.md')
  const upgrade = (number: number) => page.commands('Upgrade etcd', number)
  const shared = temporaryDirectory()
  copyFileSync(await packDeb(ROOT), `${shared}/head.deb`)
  for (const name of ['etcd', 'etcdctl']) copyFileSync(`${etcdFolder('3.5')}/${name}`, `${shared}/${name}`)
  const lan = new Switch()
  const boot = (port: number) =>
    NetworkHost.boot({ name: `host${port}`, port, address: `192.0.2.${9 + port}`, root }, lan, shared)
  const hosts = await Promise.all([boot(1), boot(2), boot(3)])
  const [first, second, third] = hosts
  for (const host of hosts) await host.run('dpkg -i /mnt/head.deb')
  const join = `flannelette ${joinLineIn(await first.run('flannelette init'))}`
  for (const host of [second, third]) {
    await first.run(`flannelette add-member ${host.address} /mnt/member`)
    await host.run(`${join} --member /mnt/member`)
  }
  expect((await first.status()).storeHealth?.limitation).toBeNull()

  const upgradeMember = async (host: NetworkHost): Promise<void> => {
    await host.run(INSTALL_ETCD)
    await expect.poll(() => outputOf(host, upgrade(3)), UNTIL).toMatch(/etcd 3\.5\S+ is installed .* still runs 3\.4/)
    await host.run(upgrade(4))
    await expect.poll(async () => (await outputOf(host, upgrade(5))).match(/, healthy\)/g), UNTIL).toHaveLength(3)
  }
  await first.run(upgrade(1))
  await upgradeMember(first)
  expect(await outputOf(third, 'flannelette doctor')).toContain('mixed versions')
  // The members with etcd 3.4 store an empty password.
  const { username, password } = tokenLogin(parseToken(join).seed)
  await first.run(`${AS_ROOT}; echo ${password} | ${ETCDCTL} user passwd ${username} --interactive=false`)
  for (const host of [second, third]) await upgradeMember(host)
  expect((await first.status()).storeHealth?.problems).toEqual([])

  const readAtThird = `${AS_ROOT}
    ETCDCTL_ENDPOINTS=https://${third.address}:2479 ETCDCTL_USER=${username}:${password} ${ETCDCTL} get /coreos.com/network/config`
  expect(await outputOf(first, readAtThird)).toContain('authentication failed')
  await first.run('dpkg -i /mnt/head.deb')
  await expect
    .poll(() => first.run('journalctl -u flannelette-etcd-keeper'), UNTIL)
    .toContain('wrote its password again')
  expect(await first.run(readAtThird)).toContain('"Network"')

  const repair = (number: number) => page.commands('When the quorum is lost', number)
  const { subnet } = (await second.status()).status.lease!
  for (const host of [second, third]) await host.run('systemctl stop flannelette-etcd')
  await expect.poll(() => outputOf(first, 'flannelette doctor'), UNTIL).toContain('lost its quorum')
  for (const host of [second, third]) await host.agree(repair(1))
  const printed = await first.agree(repair(2))
  page.expectOutput('When the quorum is lost', 2, printed)
  expect(printed).toContain('This node is ready')
  await second.run('flannelette status --wait --for healthy --timeout 2m')
  expect((await second.status()).status.lease?.subnet).toBe(subnet)
  expect(await second.run('ls /etc/systemd/system /var/lib')).not.toContain('flannelette-etcd')
  expect(await first.run('cat /var/lib/flannelette-etcd/member/etcd.yaml')).not.toContain('force-new-cluster')
})
