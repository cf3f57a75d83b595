// With real engines on Debian 12 and 13: no client gets the site's records for a name with the suffix, even through a search
// domain. That holds while the name service runs, after its stop, and after a boot without it.
import { expect, test } from 'vitest'
import { PROBE_ADDRESS, PROBE_SHARED_NAME } from '../../../src/names/stable-range.ts'
import { askScript, resolvConfOf, startSiteServers, WITH_GLIBC } from '../../support/names/site-servers.ts'
import { NamedProjects } from '../../support/package/named-projects.ts'
import { packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE } from '../../support/package/web-container.ts'

test.for(['docker', 'podman'] as const)(
  'with %s, the server of the site never gets a query with the suffix',
  { timeout: 1_500_000 },
  async (engine, context) => {
    const hosts = new NamedProjects(engine, context)
    await packInto(hosts.shared)
    await startSiteServers(hosts.site.lan.connect(9))
    await hosts.start('.deb')
    await hosts.onBoth(async (host, number) => {
      const expectNoLeak = async (when: string): Promise<void> => {
        await host.run(`echo '${resolvConfOf(['router'])}' >/etc/resolv.conf
          ${engine} run -d --name client --network flannelette --stop-signal KILL ${WITH_GLIBC} ${BUSYBOX_IMAGE} httpd -f`)
        for (const getent of ['getent', `${engine} exec client /usr/bin/getent`]) {
          const found = await host.run(askScript(['app.any.internal', 'nas.lan.test'], getent))
          expect.soft(found, `host ${number}, ${when}: ${getent}`).toBe('app.any.internal\nnas.lan.test 192.0.2.61')
        }
        await host.run(`${engine} rm --force client`)
      }
      await expectNoLeak('running')
      await host.run('nft list table inet flannelette-names >/run/saved.nft; unshare --net nft -f /run/saved.nft')
      await host.run('systemctl disable --now flannelette-names')
      await expectNoLeak('stopped')
      await hosts.site.reboot(number)
      await expectNoLeak('after a boot without the service')
      expect(await host.run('systemctl is-active flannelette-boot')).toBe('active')
      await host.run('systemctl start flannelette-names')
      expect(await host.run(`getent hosts ${PROBE_SHARED_NAME}`)).toContain(PROBE_ADDRESS)
    })
  },
)
