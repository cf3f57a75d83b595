// A container that replaces another with the same address answers a container of another host at once, on Debian 13.
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { CONTAINER_ROOTS, Switch, startDocker } from '../../support/package/container-host.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE, JOIN_LINE } from '../../support/package/web-container.ts'

const SERVER = '10.244.1.192'
/** The kernel alone would keep the old MAC for an hour, so the test need not measure the time. */
const KEEP_NEIGHBOURS = 'for file in /proc/sys/net/ipv4/neigh/*/delay_first_probe_time; do echo 3600 >$file; done'

test.for(['podman', 'docker'])('with %s', async (engine, context) => {
  const root = CONTAINER_ROOTS[13]
  const obstacle = packageObstacle(root)
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  await packInto(shared)
  const lan = new Switch()
  const [first, second] = await Promise.all([lan.boot(1, root, shared), lan.boot(2, root, shared)])
  if (engine === 'docker') await startDocker(first)
  await Promise.all([first, second].map((host) => host.run('systemctl disable --now etcd; dpkg -i flannelette_*.deb')))
  await second.run(JOIN_LINE.exec(await first.run('flannelette init'))![0])
  const start = (name: string, options: string, program = engine) =>
    `${program} run -d --name ${name} --stop-signal KILL --network flannelette ${options} ${BUSYBOX_IMAGE} httpd -f`
  // Podman would remove its bridge, and so the entries, with the last container.
  await first.run(`flannelette ${engine}-network --fixed-range; ${start('other', '')}; ${KEEP_NEIGHBOURS}`)
  await second.run(`flannelette podman-network; ${start('client', '', 'podman')}`)

  for (const number of [1, 2, 3]) {
    const options = `--ip ${SERVER} --mac-address 02:00:00:00:01:0${number} --hostname server${number}`
    await first.run(`${engine} rm --force server || true; ${start('server', options)}`)
    const fetch = `podman exec client wget -qO- -T 20 http://${SERVER}/etc/hostname`
    const [name, elapsedMs] = (
      await second.run(`t=$(date +%s%3N); ${fetch} | xargs; echo $(($(date +%s%3N) - t))`)
    ).split('\n')
    expect(name).toBe(`server${number}`)
    console.log(`${engine}: server ${number} answers after ${elapsedMs} ms`)
    console.log(
      await first.run(
        `t=$(date +%s%3N); ${engine} exec other wget -qO- -T 60 http://${SERVER}/etc/hostname; echo local $(($(date +%s%3N) - t))`,
      ),
    )
  }
})
