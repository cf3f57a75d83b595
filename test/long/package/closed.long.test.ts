// Hosts with Docker stay closed over an upgrade and a rollback, and a boot without the daemon leaks nothing. Running containers
// stay connected throughout.
import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, type TestContext, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { requireRelease } from '../../support/compat/releases.ts'
import { codeBlocks } from '../../support/docs/code-blocks.ts'
import { execIn, ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { Capture } from '../../support/lab/capture.ts'
import { NEW_MACHINE } from '../../support/package/compose-site.ts'
import { bootContainerHost, MANAGER_ROOTS, Switch, startDocker } from '../../support/package/container-host.ts'
import { packageObstacle, packDeb } from '../../support/package/release.ts'
import {
  BUSYBOX_IMAGE,
  expectTrueAddresses,
  HOST_POLL,
  JOIN_LINE,
  WebContainer,
} from '../../support/package/web-container.ts'
import { ROOT, textOf } from '../../support/rules/source-tree.ts'

const LIMIT = { timeout: 1_200_000 }
const NEIGHBOUR = '192.168.7.2'
const UPGRADE = 'dpkg --install this.deb 2>&1'

function recipe(title: string): string[] {
  const section = textOf('docs/security.md')
    .split(/^##+ /m)
    .find((text) => text.startsWith(`${title}\n`))!
  return codeBlocks(section.replace(/^ {3}/gm, ''), 'sh')
}

const shell = (namespace: string, ...lines: string[]) => execIn(namespace, 'sh', '-ec', lines.join('\n'))

async function reaches(namespace: string, address: string): Promise<boolean> {
  return (await attempt(['ping', '-c', '2', '-W', '1', address], { namespace })).exitCode === 0
}

/** Two hosts with a container each. The first also has an unrelated container, and a second card with a neighbour. */
async function startSite(context: TestContext, debian: 12 | 13, { deb = 'this.deb', prepare = '', init = '' } = {}) {
  const obstacle = packageObstacle(MANAGER_ROOTS[debian])
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  copyFileSync(await packDeb(ROOT), join(shared, 'this.deb'))
  if (deb === 'last.deb') copyFileSync(await packDeb(requireRelease(context)), join(shared, deb))
  copyFileSync('/usr/bin/wireguard-go', join(shared, 'wireguard-go'))
  const lan = new Switch()
  const neighbour = ownNamespace()
  let firstNamespace = ''
  const connectFirst = () => {
    firstNamespace = lan.connect(1, '192.0.2.10')
    shell(
      neighbour,
      'ip link delete eth0 2>/dev/null || true',
      `ip link add eth0 up type veth peer name eth1 netns ${firstNamespace}`,
    )
    shell(firstNamespace, 'ip address add 192.168.7.1/24 dev eth1', 'ip link set eth1 up')
    shell(neighbour, `ip address add ${NEIGHBOUR}/24 dev eth0`, 'ip route add default via 192.168.7.1')
    return firstNamespace
  }
  const hosts = await Promise.all([
    bootContainerHost('host1', connectFirst(), MANAGER_ROOTS[debian], shared),
    lan.boot(2, MANAGER_ROOTS[debian], shared),
  ])
  const [first, second] = hosts
  const stranger = lan.connect(6)
  shell(stranger, 'ip route add 172.17.0.0/16 via 192.0.2.10', 'ip route add 192.168.7.0/24 via 192.0.2.10')
  await Promise.all(
    hosts.map(async (host) => {
      await host.run(`${NEW_MACHINE}\ninstall wireguard-go /usr/bin\n${prepare}\ndpkg --install ${deb}`)
      await startDocker(host)
    }),
  )
  await first.run(`docker run -d --restart always ${BUSYBOX_IMAGE} httpd -f`)
  await second.run(JOIN_LINE.exec(await first.run(`flannelette init ${init}`))![0])
  const startWeb = `flannelette docker-network
    docker run -d --restart always --name web -h web --network flannelette ${BUSYBOX_IMAGE} httpd -f -vv -h /`
  await Promise.all(hosts.map((host) => host.run(startWeb)))
  const webs = [new WebContainer(first, 'docker'), new WebContainer(second, 'docker')] as const
  const expectConnected = () => expectTrueAddresses(...webs)
  await expectConnected()
  return {
    first,
    second,
    webs,
    stranger,
    neighbour,
    expectConnected,
    firstNamespace: () => firstNamespace,
    rebootFirst: async (beforeBoot: (namespace: string) => void = () => {}) => {
      await first.reboot(() => {
        const namespace = connectFirst()
        beforeBoot(namespace)
        return namespace
      })
      await expect.poll(() => first.run('docker ps --quiet | wc -l'), { ...HOST_POLL, timeout: 120_000 }).toBe('2')
    },
    /** What the stranger reaches through the first host. */
    exposed: async () => {
      const targets = {
        unrelated: '172.17.0.2',
        neighbour: NEIGHBOUR,
        pod: await webs[0].address(),
        remote: await webs[1].address(),
      }
      const reached = await Promise.all(Object.values(targets).map((address) => reaches(stranger, address)))
      return Object.keys(targets).filter((_, index) => reached[index])
    },
  }
}

const LEGACY = `update-alternatives --set iptables /usr/sbin/iptables-legacy
update-alternatives --set ip6tables /usr/sbin/ip6tables-legacy
rm /usr/sbin/nft /usr/sbin/xtables-nft-multi /usr/sbin/ip*tables-nft*`

test.for([
  { debian: 12, program: 'nft', prepare: '' },
  { debian: 13, program: 'iptables-legacy', prepare: LEGACY },
] as const)(
  'Debian $debian with $program: the host stays closed over an upgrade and a rollback',
  LIMIT,
  async (plan, context) => {
    const site = await startSite(context, plan.debian, { deb: 'last.deb', prepare: plan.prepare })
    const { first, second, stranger } = site
    const [allow, route] = recipe('Let outside clients reach pods')
    await site.rebootFirst()
    await site.expectConnected()
    shell(stranger, route!)
    expect(await site.exposed()).toEqual([])

    for (const host of [first, second]) await host.run(UPGRADE)
    expect(await site.exposed()).toEqual([])
    await first.run(allow!)
    await site.expectConnected()
    await expect.poll(site.exposed, HOST_POLL).toEqual(['pod', 'remote'])
    await first.run("flannelette network set 'AllowFrom=[]'")
    await expect.poll(site.exposed, HOST_POLL).toEqual([])
    await site.rebootFirst()
    await site.expectConnected()
    expect(await site.exposed()).toEqual([])

    await first.run('dpkg --install last.deb')
    await site.expectConnected()
    expect(await site.exposed()).toEqual([])
  },
)

test(
  'a WireGuard host whose daemon cannot start sends nothing in the clear, and routes only on request',
  LIMIT,
  async (context) => {
    const site = await startSite(context, 13, { init: '--backend wireguard' })
    const { first, webs, stranger, neighbour } = site
    shell(stranger, 'ip route add 10.244.0.0/16 via 192.0.2.10')
    expect(await first.run('cat /etc/sysctl.d/99-zz-flannelette.conf')).toContain('ipv4 forwarded before: nothing')
    const remote = await webs[1].address()
    await first.run(
      'cp /etc/default/flannelette /var/options; echo FLANNELETTE_OPTS=--no-such-flag >>/etc/default/flannelette',
    )
    await site.rebootFirst()
    expect(await first.run('systemctl is-active flannelette-boot')).toBe('active')
    const capture = await Capture.start({
      namespace: site.firstNamespace(),
      direction: 'out',
      filter: 'ip and net 10.244.0.0/16',
    })
    await expect(webs[0].fetch(remote)).rejects.toThrow()
    expect((await first.attempt(`busybox ping -c 1 -W 1 ${remote}`)).exitCode).not.toBe(0)
    expect(await site.exposed()).toEqual([])
    expect(await capture.stop()).toEqual([])

    await first.run('cp /var/options /etc/default/flannelette; systemctl restart flannelette')
    await site.expectConnected()
    expect(await site.exposed()).toEqual([])
    expect(await first.run('flannelette doctor || true')).toMatch(/flannel-ipv4-1001\s+routing.*sysctl\.d/s)

    // A gateway that the owner adds later.
    expect(await reaches(neighbour, '192.0.2.2')).toBe(false)
    await first.run('iptables -t nat -A POSTROUTING -s 192.168.7.0/24 -o eth0 -j MASQUERADE')
    expect(await reaches(neighbour, '192.0.2.2')).toBe(true)
    expect(await site.exposed()).toEqual([])

    await first.run('dpkg --remove flannelette')
    await site.rebootFirst()
    expect(await site.exposed()).toEqual([])
    expect(await first.run('ip route')).toContain('unreachable 10.244.0.0/16')
    await first.run(`${UPGRADE}; test ! -e /etc/systemd/system/flannelette-boot.service`)
    await site.expectConnected()

    await first.run(recipe('A host that should be a router')[0]!)
    await expect.poll(site.exposed, HOST_POLL).toContain('neighbour')
    expect(await site.exposed()).not.toContain('pod')

    await first.run('rm /etc/sysctl.d/60-router.conf; docker rm --force web; flannelette leave --yes --force')
    expect(await reaches(stranger, '172.17.0.2'), 'the unrelated container after leave').toBe(false)
    expect(await reaches(stranger, NEIGHBOUR), 'the second card after leave').toBe(false)
  },
)

test(
  'with the nft of Debian 13, a flush of all rules leaves no gap, and a saved ruleset still loads',
  LIMIT,
  async (context) => {
    const site = await startSite(context, 13)
    const { first, stranger } = site
    shell(stranger, 'ip route add 10.244.0.0/16 via 192.0.2.10')
    const heldTables = async () => (await first.run('nft list tables')).match(/ ip flannel-ipv4-1001-held-\d+/g) ?? []
    const pod = await site.webs[0].address()
    const [held] = await heldTables()

    // A stopped daemon cannot repair anything. The watchdog leaves it at least six seconds.
    const ofDaemon = (signal: string) => `systemctl kill --kill-whom=main --signal ${signal} flannelette`
    await first.run(`(echo flush ruleset; nft list ruleset | sed -n '/^table ip flannel/,/^}/p') >/var/saved.nft
    ${ofDaemon('STOP')}; nft flush ruleset`)
    const [tables, isReached] = await Promise.all([first.run('nft list tables'), reaches(stranger, pod)])
    await first.run(ofDaemon('CONT'))
    expect(tables).toContain(held)
    expect(isReached).toBe(false)
    await expect.poll(() => first.run('nft list tables'), HOST_POLL).toMatch(/ip flannel-ipv4-1001$/m)

    await first.run('grep -q "flags owner" /var/saved.nft; nft -f /var/saved.nft; systemctl restart docker')
    await site.expectConnected()
    expect(await first.run(`flannelette why 192.0.2.6 ${pod} || true`)).toMatch(/flannel-ipv4-1001\s+pods/)

    await first.run('systemctl reload flannelette')
    await expect.poll(heldTables, HOST_POLL).toEqual([expect.not.stringContaining(held!)])
    await first.run(recipe('Let outside clients reach pods')[0]!)
    await expect.poll(site.exposed, HOST_POLL).toEqual(['pod', 'remote'])
    await first.run('systemctl stop flannelette')
    expect(await heldTables()).toEqual([])
    expect(await first.run('nft list tables')).toContain('ip flannel-ipv4-1001')
  },
)
