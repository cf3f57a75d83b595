// The daemon's source ports leave room for a container that publishes a range of UDP ports, as video servers do.
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { ComposeSite, runWithRules } from '../../support/package/compose-site.ts'
import { MANAGER_ROOTS } from '../../support/package/container-host.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE } from '../../support/package/web-container.ts'

const STARTS = 20

test('Docker publishes UDP 52000-52100 after each start of the daemon', { timeout: 2_700_000 }, async (context) => {
  const obstacle = packageObstacle(MANAGER_ROOTS[12])
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  await packInto(shared)
  const host = await new ComposeSite('docker', [{ debian: 12 }], shared).install(1)
  await runWithRules(host, 'flannelette init')
  // Docker binds the ports either way, and a proxy and three rules for each would take most of the time.
  await host.run(`sed -i '1a "userland-proxy": false, "iptables": false,' /etc/docker/daemon.json`)
  await host.run('systemctl restart docker')
  await host.run(`docker create --name video -p 52000-52100:52000-52100/udp ${BUSYBOX_IMAGE} httpd -f`)
  const countSockets = async (first, last) =>
    Number(await host.run(`ss -4Huan 'sport >= ${first} and sport <= ${last}' | wc -l`))

  for (let start = 0; start < STARTS; start++) {
    await host.run('systemctl stop flannelette; systemctl reset-failed; systemctl start flannelette')
    await expect.poll(() => countSockets(61_001, 63_999), { timeout: 60_000 }).toBe(128)
    await host.run('docker start video')
    expect(await countSockets(52_000, 52_100)).toBe(101)
    await host.run('docker kill video')
  }
})
