// A container on a private network of Docker or Podman reaches another host's containers only after the printed command.
import { copyFileSync } from 'node:fs'
import { machine } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { requireRelease } from '../../support/compat/releases.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { NEW_MACHINE } from '../../support/package/compose-site.ts'
import { MANAGER_ROOTS, Switch, startDocker } from '../../support/package/container-host.ts'
import { packageObstacle, packDeb } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE, HOST_POLL, JOIN_LINE } from '../../support/package/web-container.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

test.for([
  { debian: 13, engine: 'docker', deb: 'last.deb' },
  { debian: 12, engine: 'podman', deb: 'this.deb' },
] as const)('Debian $debian with $engine, set up by $deb', { timeout: 1_200_000 }, async (plan, context) => {
  const { engine, deb } = plan
  const root = MANAGER_ROOTS[plan.debian]
  const obstacle = packageObstacle(root)
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  copyFileSync(await packDeb(ROOT), join(shared, 'this.deb'))
  if (deb === 'last.deb') copyFileSync(await packDeb(requireRelease(context)), join(shared, deb))
  copyFileSync(`/usr/lib/${machine()}-linux-gnu/libpcap.so.0.8`, join(shared, 'libpcap.so.0.8'))
  const lan = new Switch()
  const hosts = await Promise.all([lan.boot(1, root, shared), lan.boot(2, root, shared)])
  const [first, second] = hosts
  await Promise.all(
    hosts.map(async (host) => {
      await host.run(`${NEW_MACHINE}\ncp libpcap.so.0.8 /usr/lib\ndpkg --install ${deb}`)
      if (engine === 'docker') await startDocker(host)
    }),
  )
  const invitation = await first.run(`flannelette init --engine ${engine} --ipv6-network fd00:10:244::/48`)
  await second.run(`${JOIN_LINE.exec(invitation)![0]} --engine ${engine}`)
  await second.run(`${engine} run -d --name web -h web -p 8080:80 --network flannelette ${BUSYBOX_IMAGE} httpd -f -h /`)
  // Docker gives the default route to the network whose name comes first.
  const ipv6 = engine === 'docker' ? '--ipv6 --subnet fd00:18::/64' : '--ipv6'
  await first.run(`${engine} network create ${ipv6} backend
    ${engine} run -d --name job --network backend ${BUSYBOX_IMAGE} httpd -f`)
  const ofWeb = (field: string) =>
    second.run(`${engine} inspect --format '{{range .NetworkSettings.Networks}}{{.${field}}}{{end}}' web`)
  const address = await ofWeb('IPAddress')
  const servers = {
    published: '192.0.2.2:8080',
    address,
    ipv6: `[${await ofWeb('GlobalIPv6Address')}]`,
    name: 'web.any.internal',
  }
  const fetchLine = (server: string) => `timeout 3 ${engine} exec job wget -qO- http://${server}/etc/hostname`
  const reached = async () => {
    const results = await Promise.all(Object.values(servers).map((server) => first.attempt(fetchLine(server))))
    return Object.keys(servers).filter((_, index) => results[index]!.exitCode === 0)
  }

  if (deb === 'last.deb') {
    await expect.poll(reached, HOST_POLL).toEqual(expect.arrayContaining(['published', 'address', 'name']))
    for (const host of hosts) await host.run('dpkg --install this.deb 2>&1')
  }
  const fromHost = () => first.run(`timeout 3 busybox wget -qO- http://${servers.name}/etc/hostname`)
  await expect.poll(fromHost, HOST_POLL).toBe('web')
  await expect.poll(reached, HOST_POLL).toEqual(['published'])

  const command = `${engine} network connect flannelette job`
  for (const server of [address, servers.name]) {
    expect(await first.run(`flannelette why job ${server} --tcp 80 2>&1 || true`)).toContain(command)
    const trace = await first.run(`(while :; do ${fetchLine(server)} || true; done) >/dev/null 2>&1 &
      timeout -s INT 20 flannelette trace --connections 2>&1 || true; kill $!`)
    expect(trace).toContain(command)
  }

  if (engine === 'docker') {
    await first.run(`docker network create --opt com.docker.network.bridge.name=private private
      docker run -d --name other --network private ${BUSYBOX_IMAGE} httpd -f`)
    const why = await first.run(`flannelette why other ${address} --tcp 80 2>&1 || true`)
    expect(why, 'a bridge with a name of its own').toContain('docker network connect flannelette other')
  }

  // This container creates Podman's bridge, and its first packet must pass.
  const ping = `${engine} run --rm --cap-add NET_RAW --network flannelette ${BUSYBOX_IMAGE} busybox ping -c 1 -W 15`
  await first.run(`${ping} ${address}`)
  await first.run(command)
  await expect.poll(reached, HOST_POLL).toEqual(Object.keys(servers))

  // A client with both networks may connect before it has its routes.
  for (const server of [address, servers.name]) {
    const client = `${engine} create --network backend ${BUSYBOX_IMAGE} wget -qO- http://${server}/etc/hostname`
    const start = `${engine} network connect flannelette $id; timeout 60 ${engine} start --attach $id`
    expect(await first.run(`id=$(${client}); ${start}`)).toBe('web')
  }
})
