// Hosts that have copied flannelette-names, as the manual of 0.8.0 says, upgrade their .deb and then switch to the packaged service.
import { copyFileSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { RELEASE_0_8_0, requireBuild } from '../../support/compat/releases.ts'
import { codeBlocks } from '../../support/docs/code-blocks.ts'
import { findingsOf, NamedProjects } from '../../support/package/named-projects.ts'
import { packDeb } from '../../support/package/release.ts'
import { HOST_POLL } from '../../support/package/web-container.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

test('an upgrade from 0.8.0 loses no name', { timeout: 2_700_000 }, async (context) => {
  const release = requireBuild(RELEASE_0_8_0, context)
  const blocks = codeBlocks(readFileSync(`${release}/docs/containers.md`, 'utf8'), 'sh')
  const recipe = blocks.find((block) => block.includes('flannelette-names'))!
  const hosts = new NamedProjects('docker', context)
  copyFileSync(await packDeb(release), `${hosts.shared}/flannelette_released.deb`)
  copyFileSync(await packDeb(ROOT), `${hosts.shared}/new.deb`)
  await hosts.start('.deb', recipe)
  await hosts.compose('shop', 'up -d')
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
    await host.run(copy!.remedy.split('run: ')[1]!)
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
