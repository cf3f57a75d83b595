// Hosts that have copied flannelette-names, as the manual of 0.8.0 says, upgrade their .deb and then switch to the packaged service.
// Hosts of 0.9.0 and 0.10.0 upgrade under a stream of lookups, and roll back.
import { copyFileSync, readFileSync } from 'node:fs'
import { expect, type TestContext, test } from 'vitest'
import { runSteps } from '../../support/commands/remedy-steps.ts'
import { RELEASE_0_8_0, RELEASE_0_9_0, RELEASE_0_10_0, requireBuild } from '../../support/compat/releases.ts'
import { codeBlocks } from '../../support/docs/code-blocks.ts'
import { MANAGERS } from '../../support/package/managed-hosts.ts'
import { findingsOf, NamedProjects } from '../../support/package/named-projects.ts'
import { packDeb } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE, HOST_POLL } from '../../support/package/web-container.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const OWNERS = '/var/lib/flannelette-names/owners'
const LIMIT = { timeout: 2_700_000 }

/** glibc's resolver, unlike that of BusyBox, gives up as soon as the kernel refuses its query. */
const LOOK_UP_ALL_THE_TIME = `
echo "nameserver $(cat /etc/name-server)" >/etc/client.conf
systemd-run --unit client -p BindReadOnlyPaths=/etc/client.conf:/etc/resolv.conf -p StandardOutput=file:/var/tmp/lookups sh -c '
  while sleep 0.02; do for host in host1 host2; do getent ahostsv4 db.shop.$host.internal >/dev/null && echo ok || echo failed; done; done'`

async function startRelease(release: string, engine: 'docker' | 'podman', context: TestContext) {
  const blocks = codeBlocks(readFileSync(`${release}/docs/containers.md`, 'utf8'), 'sh')
  const recipe = blocks.find((block) => block.includes('flannelette-names'))!
  const hosts = new NamedProjects(engine, context)
  copyFileSync(await packDeb(release), `${hosts.shared}/flannelette_released.deb`)
  copyFileSync(await packDeb(ROOT), `${hosts.shared}/new.deb`)
  await hosts.start('.deb', recipe)
  await hosts.compose('shop', 'up -d')
  return { hosts, recipe }
}

test.for(['docker', 'podman'] as const)(
  'with %s, no lookup fails in an upgrade from 0.9.0, and a rollback keeps the names',
  LIMIT,
  async (engine, context) => {
    const { hosts } = await startRelease(requireBuild(RELEASE_0_9_0, context), engine, context)
    await hosts.expectNames({ db: 'shop', 'db.shop': 'shop' }, 'before the upgrade')
    await hosts.onBoth((host) => host.run(`echo shop >${OWNERS}/0123456789ab_shop-db-1\n${LOOK_UP_ALL_THE_TIME}`))
    for (const number of [1, 2]) await hosts.site.host(number).run('dpkg --install new.deb')
    await hosts.onBoth(async (host) => {
      expect(await host.run('ps -o args= -p $(systemctl show --value -p MainPID flannelette-names)')).toMatch(
        /node .* names$/,
      )
      await expect.poll(() => host.run(`ls ${OWNERS}`), HOST_POLL).toBe('db')
    })
    await hosts.onBoth(async (host) => {
      expect(await host.run('systemctl stop client; sort -u /var/tmp/lookups')).toBe('ok')
    })

    await hosts.compose('shop', 'down')
    await hosts.compose('blog', 'up -d')
    const onlyBlog = { db: null, 'db.shop': null, 'db.blog': 'blog' }
    await hosts.expectNames(onlyBlog, 'after the upgrade')
    await hosts.onBoth((host) => host.run('dpkg --install flannelette_released.deb'))
    await hosts.compose('blog', 'down')
    await hosts.compose('shop', 'up -d')
    await hosts.expectNames({ db: 'shop', 'db.shop': 'shop', 'db.blog': null }, 'after the rollback')
  },
)

/** For the store, the tunnel and the pods. The rule for names is that of the manual of 0.10.0. */
const UFW_RULES = `
ufw allow 2479/tcp
ufw allow 8472/udp
ufw route allow from 10.244.0.0/16
ufw allow from 10.244.0.0/16 to 10.244.0.0/16 port 53`

/** A container's own resolver asks for a name of each host, and for one outside. */
const lookUpInContainer = (engine: string): string => `
${engine} run -d --name client --network flannelette --dns $(cat /etc/name-server) --stop-signal KILL ${BUSYBOX_IMAGE} sh -c '
  while busybox sleep 0.05; do for name in db.shop.host1.internal db.shop.host2.internal outside.test; do
    busybox nslookup -type=a $name | busybox grep -q ^Name && echo ok || echo failed $name; done; done'`

test.for(['docker', 'podman'] as const)(
  'with %s behind ufw, no lookup fails in an upgrade from 0.10.0, and a rollback keeps the names',
  LIMIT,
  async (engine, context) => {
    const { hosts } = await startRelease(requireBuild(RELEASE_0_10_0, context), engine, context)
    hosts.site.lan.serveOutside()
    await hosts.onBoth((host) => host.run(`${MANAGERS.ufw.start()}\n${UFW_RULES}`))
    await hosts.expectNames({ 'db.shop': 'shop' }, 'before the upgrade')
    const rules = await hosts.onBoth((host) => host.run('ufw status'))
    await hosts.onBoth((host) => host.run(`${lookUpInContainer(engine)}\n${LOOK_UP_ALL_THE_TIME}`))
    const install = async (file: string, hasRelay: boolean): Promise<void> => {
      for (const number of [1, 2]) {
        const host = hosts.site.host(number)
        await host.run(`dpkg --install ${file}`)
        expect((await host.run('cat /run/flannelette-names/servers')).includes('server=127.0.0.1#')).toBe(hasRelay)
        await hosts.expectNames({ 'db.shop': 'shop' }, `with ${file} on host ${number}`)
      }
    }
    await install('new.deb', true)
    await hosts.onBoth(async (host) => {
      expect(await host.run(`(cat /var/tmp/lookups; ${engine} logs client) | sort -u`)).toBe('ok')
    })

    // A rollback restarts the daemon, so lookups fail while the tunnel is away.
    await install('flannelette_released.deb', false)
    expect(await hosts.onBoth((host) => host.run('ufw status'))).toEqual(rules)
  },
)

test('an upgrade from 0.8.0 loses no name', LIMIT, async (context) => {
  const { hosts, recipe } = await startRelease(requireBuild(RELEASE_0_8_0, context), 'docker', context)
  await hosts.onBoth((host) => host.run('docker rename $(docker ps -q) first'))
  const released = { db: 'shop', first: 'shop' }
  await hosts.expectNames(released, 'before the upgrade')

  await hosts.watch(Object.keys(released))
  for (const number of [1, 2]) {
    expect(await hosts.site.host(number).run('dpkg --install new.deb')).toContain('a copy of flannelette-names hides')
    await hosts.expectNames(released, `after the upgrade of host ${number}`)
  }
  expect(await hosts.endWatch()).toEqual([
    'db.host1 shop-on-host1',
    'db.host2 shop-on-host2',
    'first.host1 shop-on-host1',
    'first.host2 shop-on-host2',
  ])

  // An operator may also follow the old recipe again, with the new files.
  const first = hosts.site.host(1)
  await first.run(`${recipe.replace(/^apt-get .*/m, '')}\nsystemctl daemon-reload; systemctl restart flannelette-names`)
  await expect.poll(() => hosts.site.host(2).run('./ask db.shop.host1'), HOST_POLL).toBe('shop-on-host1')

  await hosts.onBoth(async (host) => {
    const [copy] = await findingsOf(host, 'names-copy')
    await runSteps(copy, (line) => host.run(line))
    expect(await findingsOf(host, 'names-copy')).toEqual([])
    expect(await host.run('systemctl show --value -p FragmentPath flannelette-names')).toContain('/lib/systemd/')
  })
  const all = { ...released, 'db.shop': 'shop' }
  await hosts.expectNames(all, 'with the packaged service')

  const invocation = () => first.run('systemctl show --value -p InvocationID flannelette-names')
  const before = await invocation()
  await first.run('dpkg --install new.deb')
  await expect.poll(invocation, HOST_POLL).not.toBe(before)
  await hosts.site.reboot(2)
  await hosts.expectNames(all, 'after another upgrade, and a reboot')

  await first.run('dpkg --purge flannelette')
  expect(await first.run(`pgrep dnsmasq || true; find /etc /run /usr /var/lib -xdev -name '*flannelette-names*'`)).toBe(
    '',
  )
})
