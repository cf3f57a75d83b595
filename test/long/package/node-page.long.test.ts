// The names of real containers, and the page of a daemon inside the sandbox of its unit.
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { MANAGER_ROOTS, Switch, startDocker } from '../../support/package/container-host.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE } from '../../support/package/web-container.ts'

test('why knows containers by name, and the sandbox gives the page no false finding', async (context) => {
  const obstacle = packageObstacle(MANAGER_ROOTS[13])
  if (obstacle !== null) context.skip(obstacle)
  const release = temporaryDirectory()
  await packInto(release)
  const host = await new Switch().boot(1, MANAGER_ROOTS[13], release)
  await host.run('dpkg --install flannelette_*.deb')
  const server = `--stop-signal KILL ${BUSYBOX_IMAGE} httpd -f`
  await host.run(`systemctl start NetworkManager; flannelette init
    echo FLANNELETTE_WEB_LISTEN=:9402 >>/etc/default/flannelette; systemctl restart flannelette
    podman run -d --network flannelette --name web ${server}
    podman run -d --network flannelette --rm --name job ${server}
    ip netns add blue; flannelette attach blue`)
  const addressOf = (engine: string, name: string): Promise<string> =>
    host.run(`${engine} inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' ${name}`)
  const get = (path: string): Promise<string> =>
    host.run(`busybox wget -qO- "$(cat /var/lib/flannelette/web-url)${path}"`)

  await host.run(`ping -c 1 ${await addressOf('podman', 'web')}`)
  expect.soft(await get('network')).toContain('"name":"web"')
  expect.soft(await get('verdict')).toContain('"sign":"good"')

  await startDocker(host)
  await host.run(`docker run -d --name db ${server}`)
  for (const [name, engine] of Object.entries({ web: 'podman', job: 'podman', db: 'docker' })) {
    const { stdout, stderr } = await host.attempt(`flannelette why blue ${name} -o json`)
    expect.soft(stdout + stderr, name).toContain(`"destination": "${await addressOf(engine, name)}"`)
  }
})
