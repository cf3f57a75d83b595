// A container that replaces another with the same address answers its clients at once, on Debian 13.
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { CONTAINER_ROOTS, Switch, startDocker } from '../../support/package/container-host.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE, JOIN_LINE } from '../../support/package/web-container.ts'

const SERVER = '10.244.1.192'
/** A kernel keeps a confirmed entry for at least 15 s, and probes the old MAC for 8 s more. */
const LONGEST_WAIT_S = 10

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
  await first.run(`flannelette ${engine}-network --fixed-range; ${start('other', '')}`)
  await second.run(`flannelette podman-network; ${start('client', '', 'podman')}`)

  for (const number of [1, 2, 3]) {
    // Docker 26 derives the MAC from the address, and later versions do not.
    const mac = engine === 'docker' ? `--mac-address 02:00:00:00:01:0${number}` : ''
    await first.run(
      `${engine} rm --force server || true; ${start('server', `--ip ${SERVER} ${mac} --hostname server${number}`)}`,
    )
    const fetch = `wget -qO- -T ${LONGEST_WAIT_S} http://${SERVER}/etc/hostname`
    const startMs = performance.now()
    const clients = [second.run(`podman exec client ${fetch}`), first.run(`${engine} exec other ${fetch}`)]
    for (const name of await Promise.all(clients)) expect(name).toBe(`server${number}`)
    console.log(`${engine}: server ${number} has answered after ${Math.round(performance.now() - startMs)} ms`)
  }
})
