// Two projects with a service `db` run on each of two hosts, with Debian's docker-compose and podman-compose. No name ever leads
// to the other project.
import { expect, test } from 'vitest'
import { runSteps } from '../../support/commands/remedy-steps.ts'
import type { CleanMachine } from '../../support/package/clean-machine.ts'
import { findingsOf, NamedProjects } from '../../support/package/named-projects.ts'
import { packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE, HOST_POLL } from '../../support/package/web-container.ts'

const ONLY_SHOP = { 'db.shop': 'shop', 'db.blog': null, db: 'shop' }
const BOTH = { 'db.shop': 'shop', 'db.blog': 'blog', db: null }
const ONLY_BLOG = { 'db.shop': null, 'db.blog': 'blog', db: null }

/** Podman has no daemon, and its unit starts the containers at a boot. */
const RESTART = {
  docker: 'systemctl restart docker',
  podman: 'podman stop --all; systemctl restart podman-restart',
} as const

/** The snap has another unit, no socket of systemd, and a client outside the PATH of services. */
const IMITATE_SNAP = `
systemctl disable --now docker.socket docker
mkdir -p /snap/bin
mv /usr/bin/docker /snap/bin
systemd-run --unit snap.docker.dockerd --service-type notify dockerd --containerd /run/containerd/containerd.sock
systemctl restart flannelette-names`

test.for([
  { engine: 'docker', kind: '.deb' },
  { engine: 'podman', kind: 'tarball' },
] as const)(
  'with $engine and the $kind, names stay with their projects through up, down, a restart and a reboot',
  { timeout: 2_700_000 },
  async ({ engine, kind }, context) => {
    const hosts = new NamedProjects(engine, context)
    await packInto(hosts.shared)
    await hosts.start(kind)
    await hosts.watch(Object.keys(BOTH))

    await hosts.compose('shop', 'up -d')
    await hosts.expectNames(ONLY_SHOP, 'with one project')
    await hosts.compose('blog', 'up -d')
    await hosts.expectNames(BOTH, 'with two projects')
    await hosts.onBoth(async (host) => {
      expect(await findingsOf(host, 'shared-alias')).toEqual([])
      await host.run(RESTART[engine])
    })
    await hosts.expectNames(BOTH, 'after a restart of the engine')

    await hosts.compose('shop', 'down')
    await hosts.expectNames(ONLY_BLOG, 'after the first project has gone')
    await hosts.onBoth((_, number) => hosts.site.reboot(number))
    await hosts.expectNames(ONLY_BLOG, 'after a reboot')

    // The labels are those that an image of Compose passes on.
    await hosts.onBoth((host, number) =>
      host.run(`${engine} run -d --name try --hostname try-on-host${number} --network flannelette --stop-signal KILL \
        -l com.docker.compose.project=shop -l com.docker.compose.service=db ${BUSYBOX_IMAGE} httpd -f`),
    )
    await hosts.expectNames({ ...ONLY_BLOG, try: 'try' }, 'beside a container that was started by hand')
    await hosts.onBoth((host) => host.run(`${engine} rm --force try`))

    await hosts.compose('blog', 'down')
    await hosts.compose('shop', 'up -d')
    await hosts.expectNames(ONLY_SHOP, 'after the first project has returned')
    if (engine === 'docker') await expectNamesWithoutUnit(hosts)

    const responses = (await hosts.endWatch()).filter((line) => !/ (none|failed)$/.test(line))
    expect(responses).toEqual([
      'db.blog.host1 blog-on-host1',
      'db.blog.host2 blog-on-host2',
      'db.host1 shop-on-host1',
      'db.host2 shop-on-host2',
      'db.shop.host1 shop-on-host1',
      'db.shop.host2 shop-on-host2',
    ])

    await hosts.compose('shop', 'down')
    await expectNameToBeReleased(hosts)
    await hosts.compose('blog', 'down')
    await expectLeaveToStopNames(hosts.site.host(2))
  },
)

async function expectNamesWithoutUnit(hosts: NamedProjects): Promise<void> {
  const first = hosts.site.host(1)
  await first.run(`sed -i '1a "live-restore": true,' /etc/docker/daemon.json; systemctl restart docker`)
  await hosts.expectNames(ONLY_SHOP, 'with live-restore')
  await first.run('systemctl stop docker; systemctl restart flannelette-names')
  const log = () => first.run('journalctl -u flannelette-names --lines 3')
  await expect.poll(log, HOST_POLL).toContain('waiting for the container engine: docker.service does not run')
  await hosts.expectNames(ONLY_SHOP, 'while Docker is stopped, and its containers run')
  expect(await findingsOf(first, 'shared-alias')).toEqual([])
  expect(await first.run('systemctl show --value -p ActiveState docker')).toBe('inactive')
  await first.run('systemctl start docker')

  const second = hosts.site.host(2)
  await second.run(IMITATE_SNAP)
  await hosts.expectNames(ONLY_SHOP, "with Docker's snap")
  await second.run('cp /snap/bin/docker /usr/bin')
}

/** doctor and the journal say how the second project gets the short name. */
async function expectNameToBeReleased(hosts: NamedProjects): Promise<void> {
  await hosts.compose('blog', 'up -d')
  await hosts.expectNames(ONLY_BLOG, 'before the release')
  await hosts.onBoth(async (host) => {
    const [refusal] = await findingsOf(host, 'refused-names')
    const { message, remedy } = refusal!
    expect(message).toMatch(/^db.host\d.internal .* used to belong to the project shop$/)
    expect(await host.run('journalctl -u flannelette-names')).toContain(remedy)
    await runSteps(refusal, (line) => host.run(line))
  })
  await hosts.expectNames({ db: 'blog' }, 'after the release')
}

async function expectLeaveToStopNames(host: CleanMachine): Promise<void> {
  expect(await host.run('flannelette leave --yes 2>&1')).toContain('flannelette-names.service')
  const state = await host.run('systemctl show -p ActiveState -p UnitFileState flannelette-names')
  expect(state).toBe('ActiveState=inactive\nUnitFileState=disabled')
  expect(
    await host.run('nft list tables | grep names || true; find /run /var/lib -maxdepth 1 -name flannelette-names'),
  ).toBe('')
}
