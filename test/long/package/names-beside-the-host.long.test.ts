// With real engines on Debian 12 and 13: the name server changes no other name, outlasts faults of its engine, and takes port 53
// from no other program, also at a boot.
import { expect, test } from 'vitest'
import { runSteps } from '../../support/commands/remedy-steps.ts'
import {
  askScript,
  QUESTIONS,
  resolvConfOf,
  type SiteServer,
  startSiteServers,
  WITH_GLIBC,
} from '../../support/names/site-servers.ts'
import type { CleanMachine } from '../../support/package/clean-machine.ts'
import { findingsOf, NamedProjects } from '../../support/package/named-projects.ts'
import { packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE, type Engine, HOST_POLL } from '../../support/package/web-container.ts'

const NAMES = { 'db.shop': 'shop' }

/** doctor takes the addresses of the switch for public ones, and does not list them for a DNS server. */
const HOUSE_ADDRESS = '192.168.1.2'

/** It starts late, so that the name server comes first at a boot. */
const START_HOUSE_DNS = `
printf '%s\\n' no-resolv host-record=tv.test,192.0.2.70 >/etc/house.conf
printf '%s\\n' '[Unit]' 'After=flannelette-names.service' '[Service]' 'ExecStart=/usr/sbin/dnsmasq -k -C /etc/house.conf' \\
  'ExecStartPre=ip address replace ${HOUSE_ADDRESS} dev eth0' '[Install]' 'WantedBy=multi-user.target' >/etc/systemd/system/house.service
systemctl enable --now house`

const runOptions = (name: string): string => `-d --name ${name} --network flannelette --stop-signal KILL`

/** Resolves with what both containers have found. */
async function expectSameResponses(host: CleanMachine, engine: Engine, servers: SiteServer[]): Promise<string> {
  await host.run(`echo '${resolvConfOf(servers)}' >/etc/resolv.conf
    ${engine} run ${runOptions('plain')} ${WITH_GLIBC} ${BUSYBOX_IMAGE} httpd -f
    ${engine} run ${runOptions('named')} ${WITH_GLIBC} --dns $(cat /etc/name-server) ${BUSYBOX_IMAGE} httpd -f`)
  // The resolver of Podman 4 passes on no name without a dot, so there a container with our server finds more.
  const questions = [...QUESTIONS.filter((name) => engine === 'docker' || name !== 'printer'), 'plain']
  const ask = (name: string) => host.run(askScript(questions, `${engine} exec ${name} /usr/bin/getent`))
  const without = await ask('plain')
  expect(without).toMatch(/^plain 10\./m)
  await expect.poll(() => ask('named'), { ...HOST_POLL, message: servers.join(', ') }).toBe(without)
  await host.run('systemctl stop flannelette-names')
  expect(await ask('plain'), 'without the name service').toBe(without)
  await host.run(`systemctl start flannelette-names; ${engine} rm --force plain named`)
  return without
}

async function expectNewName(host: CleanMachine, engine: Engine, name: string): Promise<void> {
  await host.run(`${engine} run ${runOptions(name)} --hostname ${name} ${BUSYBOX_IMAGE} httpd -f`)
  await expect.poll(() => host.run(`./ask ${name}.$(hostname)`), HOST_POLL).toBe(name)
}

async function expectPodmanFaultsToCostNoName(host: CleanMachine): Promise<void> {
  const id = await host.run(`podman create --name damaged --network flannelette ${BUSYBOX_IMAGE} httpd -f`)
  const layer = await host.run(`podman inspect --format '{{.GraphDriver.Data.UpperDir}}' damaged`)
  await host.run(`rm -r $(dirname ${layer})
    mkdir -p /etc/systemd/journald.conf.d
    printf '[Journal]\\nMaxLevelStore=warning\\n' >/etc/systemd/journald.conf.d/quiet.conf
    systemctl restart systemd-journald`)
  await expectNewName(host, 'podman', 'late')
  const [finding] = await findingsOf(host, 'container-engine')
  expect(finding).toMatchObject({ severity: 'note', message: expect.stringContaining(id.slice(0, 12)) })
  await runSteps(finding, (line) => host.run(line))
  expect(await findingsOf(host, 'container-engine')).toEqual([])
  await host.run('rm /etc/systemd/journald.conf.d/quiet.conf; podman rm --force late')
}

async function expectHangToBeReported(host: CleanMachine): Promise<void> {
  await host.run('kill -STOP $(cat /run/docker.pid)')
  const findings = await findingsOf(host, 'container-engine')
  await host.run('kill -CONT $(cat /run/docker.pid)')
  expect(findings).toMatchObject([{ severity: 'note', message: expect.stringContaining('within 15 s') }])
}

test.for(['docker', 'podman'] as const)(
  'with %s, names change nothing else on the host',
  { timeout: 2_700_000 },
  async (engine, context) => {
    const hosts = new NamedProjects(engine, context)
    await packInto(hosts.shared)
    await startSiteServers(hosts.site.lan.connect(9))
    await hosts.start('.deb')
    await hosts.onBoth(async (host) => {
      expect(await expectSameResponses(host, engine, ['vpn', 'router'])).toContain('wiki.corp.test 203.0.113.1')
      expect(await expectSameResponses(host, engine, ['closed', 'router'])).toContain('split.test 198.51.100.200')
    })

    await hosts.compose('shop', 'up -d')
    await hosts.onBoth((host) => host.run('systemctl kill --signal KILL flannelette-names'))
    await hosts.expectNames(NAMES, 'after a kill')
    await hosts.site.host(1).run('flannelette network set Backend.Type=wireguard')
    await hosts.expectNames(NAMES, 'on another device')
    await hosts.onBoth(engine === 'podman' ? expectPodmanFaultsToCostNoName : expectHangToBeReported)

    const first = hosts.site.host(1)
    const second = hosts.site.host(2)
    const expectHouseDns = (message: string) =>
      expect
        .poll(() => first.run(`busybox nslookup -type=a tv.test ${HOUSE_ADDRESS} || true`), { ...HOST_POLL, message })
        .toContain('192.0.2.70')
    await hosts.installDnsmasq()
    await first.run(`ip route add ${HOUSE_ADDRESS} dev eth0`)
    await second.run(`${engine} rm --force $(${engine} ps --all --quiet)\n${START_HOUSE_DNS}`)
    await expectHouseDns('at first')
    if (engine === 'podman') await runSteps((await findingsOf(second, 'name-server'))[0], (line) => second.run(line))
    await hosts.compose('shop', 'up -d')
    await hosts.expectNames(NAMES, 'beside a DNS server')
    await hosts.site.reboot(2)
    await expectHouseDns('after a boot')
    await hosts.expectNames(NAMES, 'after a boot')
  },
)
