// The packaged unit of the multicast relay under a real systemd, with Podman, Docker and the real flanneld.
import { copyFileSync } from 'node:fs'
import { expect, type TestContext, test } from 'vitest'
import { isInstalled, run } from '../../../src/host/command.ts'
import type { RelayReport } from '../../../src/multicast/relay-report.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { expectProgramsWork, programsObstacle } from '../../support/multicast/programs.ts'
import type { CleanMachine } from '../../support/package/clean-machine.ts'
import { CONTAINER_ROOTS, Switch, startDocker } from '../../support/package/container-host.ts'
import { packageObstacle, packDeb } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE, HOST_POLL } from '../../support/package/web-container.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const UNIT = 'flannelette-multicast'
const ETCD = 'http://192.0.2.3:2479'

async function sharedPackage(context: TestContext): Promise<string> {
  const obstacle = packageObstacle(...Object.values(CONTAINER_ROOTS))
  if (obstacle !== null) context.skip(obstacle)
  const shared = temporaryDirectory()
  copyFileSync(await packDeb(ROOT), `${shared}/flannelette.deb`)
  return shared
}

async function bootHost(lan: Switch, number: number, debian: 12 | 13, shared: string): Promise<CleanMachine> {
  const host = await lan.boot(number, CONTAINER_ROOTS[debian], shared)
  await host.run('systemctl disable --now etcd; dpkg --install flannelette.deb')
  return host
}

const property = (host: CleanMachine, name: string) => host.run(`systemctl show --value -p ${name} ${UNIT}`)

async function expectReport(host: CleanMachine, expected: Partial<Record<keyof RelayReport, unknown>>): Promise<void> {
  const report = async () => JSON.parse(await host.run('flannelette multicast list --json'))
  await expect.poll(report, HOST_POLL).toMatchObject(expected)
}

/** Resolves with the path of the container's network namespace. */
async function startContainer(host: CleanMachine, engine: 'podman' | 'docker', network = 'flannelette') {
  await host.run(`${engine} run -d --name web --stop-signal KILL --network ${network} ${BUSYBOX_IMAGE} httpd -f`)
  return host.pathOf(`/proc/${await host.run(`${engine} inspect --format '{{.State.Pid}}' web`)}/ns/net`)
}

async function complaintsOfDoctor(host: CleanMachine): Promise<unknown[]> {
  const { findings } = JSON.parse((await host.attempt('flannelette doctor --json')).stdout)
  return findings.filter(({ severity }: { severity: string }) => severity === 'error' || severity === 'warning')
}

test.for(['vxlan', 'udp'])('real programs work between Podman, Docker and flanneld with %s', async (type, context) => {
  const obstacle = isInstalled('flanneld') ? programsObstacle() : 'there is no flanneld in PATH'
  if (obstacle !== null) context.skip(obstacle)
  const shared = await sharedPackage(context)
  copyFileSync((await run(['which', 'flanneld'])).trim(), `${shared}/flanneld`)
  copyFileSync('/usr/bin/etcdctl', `${shared}/etcdctl`)
  const lan = new Switch()
  const hosts = await Promise.all([
    bootHost(lan, 1, 13, shared),
    bootHost(lan, 2, 12, shared),
    bootHost(lan, 3, 12, shared),
  ])
  const [withPodman, withDocker, withFlanneld] = hosts

  // The relays start before their daemons, as they may at a boot.
  for (const host of hosts) await host.run(`sysctl -w net.ipv4.ip_forward=1; systemctl enable --now ${UNIT}`)
  for (const host of hosts) await expectReport(host, { waiting: expect.stringContaining('names no subnet') })
  await withFlanneld.run(`
    systemd-run -p Type=notify etcd --data-dir=/run/etcd --listen-client-urls=${ETCD} --advertise-client-urls=${ETCD}
    ./etcdctl --endpoints=${ETCD} put /coreos.com/network/config '{"Network": "10.244.0.0/16", "Backend": {"Type": "${type}"}}'
    systemd-run --unit flanneld -p Type=notify /mnt/flanneld --etcd-endpoints=${ETCD} --ip-masq
    . /run/flannel/subnet.env
    podman network create --subnet "\${FLANNEL_SUBNET%.*}.128/25" --opt mtu=$FLANNEL_MTU pods`)
  for (const host of [withPodman, withDocker]) {
    await host.run(`echo 'FLANNELETTE_OPTS=--etcd-endpoints ${ETCD} --ip-masq' >/etc/default/flannelette
      systemctl start flannelette`)
  }
  await startDocker(withDocker)
  await withPodman.run('flannelette podman-network')
  await withDocker.run('flannelette docker-network')
  const containers = await Promise.all([
    startContainer(withFlanneld, 'podman', 'pods'),
    startContainer(withPodman, 'podman'),
    startContainer(withDocker, 'docker'),
  ])

  await expectProgramsWork(containers)
  const peers = [{ relay: 'ok' }, { relay: 'ok' }]
  await expectReport(withFlanneld, { peers, areAllPeersListed: type === 'vxlan' })
  // Only the status of our daemon has names, so the sandbox lets the relay read it.
  await expectReport(withPodman, { peers: peers.map((peer) => ({ ...peer, name: expect.any(String) })) })
  for (const host of hosts) {
    expect(await property(host, 'NRestarts')).toBe('0')
    expect(await host.run(`journalctl -u ${UNIT}`)).not.toMatch(/multicast-(failed|firewall)/)
  }
  for (const host of [withPodman, withDocker]) expect(await complaintsOfDoctor(host)).toEqual([])
})

test.for([12, 13] as const)(
  'the life of the unit, and of the bridges below it, on Debian %i',
  async (debian, context) => {
    const lan = new Switch()
    const host = await bootHost(lan, 1, debian, await sharedPackage(context))
    expect(await property(host, 'UnitFileState')).toBe('disabled')
    await host.run(`flannelette init; systemctl enable --now ${UNIT}`)
    await expectReport(host, { waiting: null })
    const secrets = 'head -c 1 /etc/shadow || ls /var/lib/flannelette-etcd/* || touch /run/flannel/written'
    const inSandbox = `nsenter --target ${await property(host, 'MainPID')} --mount setpriv --bounding-set -all`
    expect(await host.run(`${inSandbox} sh -c '${secrets} || echo refused'`)).toBe('refused')

    await expectBridgesToGo(host)

    // An upgrade restarts the relay, which then reads the firewall from within its sandbox.
    const iptables = debian === 12 ? 'iptables-legacy' : 'iptables'
    await host.run(`${iptables} -A OUTPUT -p udp --dport 8473 -j DROP; dpkg --install flannelette.deb`)
    await expect.poll(() => host.run(`journalctl -u ${UNIT}`), HOST_POLL).toContain(`\`${iptables} `)
    await host.reboot(() => lan.connect(1))
    await expectReport(host, { waiting: null })
    expect(await property(host, 'NRestarts')).toBe('0')

    await host.run('flannelette podman-network')
    await useNetworkOnce(host, 'podman')
    expect(await host.run('flannelette leave --yes --delete-store 2>&1')).toContain(
      `stopped and disabled ${UNIT}.service`,
    )
    expect(await property(host, 'ActiveState')).toBe('inactive')
    expect(await property(host, 'UnitFileState')).toBe('disabled')
    expect(await podBridges(host)).toBe('')

    // A backend without a tunnel ends the unit for good.
    await host.run(`flannelette init --backend host-gw; systemctl enable --now ${UNIT}`)
    await expect.poll(() => property(host, 'ActiveState'), HOST_POLL).toBe('failed')
    expect(await property(host, 'ExecMainStatus')).toBe('2')
    expect(await property(host, 'NRestarts')).toBe('0')
    await host.run('dpkg --purge flannelette')
    expect(await host.run(`find /etc /run /usr /var/lib -xdev -name '*${UNIT}*'`)).toBe('')
  },
)

const podBridges = (host: CleanMachine) => host.run('ip -brief address show type bridge | grep " 10.244." || true')

async function useNetworkOnce(host: CleanMachine, engine: 'podman' | 'docker'): Promise<void> {
  await startContainer(host, engine)
  await expectReport(host, { bridges: [expect.any(String)] })
  await host.run(`${engine} rm --force web`)
}

/** The port of the relay keeps neither a bridge nor a rule of an engine. */
async function expectBridgesToGo(host: CleanMachine): Promise<void> {
  await host.run("sed 's/MTU=.*/MTU=1300/' /run/flannel/subnet.env >small-mtu.env")
  const removals = [
    'flannelette podman-network --subnet-file small-mtu.env',
    'podman network rm flannelette',
    'flannelette podman-network --remove',
  ]
  for (const removal of removals) {
    await host.run('flannelette podman-network')
    await useNetworkOnce(host, 'podman')
    await host.run(removal)
  }
  expect(await podBridges(host)).toBe('')
  expect(await host.run('nft list ruleset; iptables-save')).not.toMatch(/\.128\/25|NETAVARK-[0-9A-F]{8}|nv_/)

  await startDocker(host)
  await host.run('flannelette docker-network; ip netns add blue; flannelette attach blue')
  await startContainer(host, 'docker')
  await expectReport(host, { bridges: [expect.any(String), expect.any(String)] })
  expect(await complaintsOfDoctor(host)).toEqual([])
  await host.run('flannelette detach blue; docker rm --force web; flannelette docker-network --remove')
  expect(await podBridges(host)).toBe('')
  await expect.poll(() => host.run('ip -brief link'), HOST_POLL).not.toContain('mcast')
}
