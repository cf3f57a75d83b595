// The commands of docs/container-networks.md, word for word, with the .deb on a fresh Debian 12 and a fresh Debian 13: Podman 4 with
// iptables, and Podman 5 with nftables. Then both hosts reboot, a third node joins with flanneld's flags, and all leave.
// In two further networks one host runs Docker, first 20.10 and then 26.1.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { expectShown } from '../../support/docs/shown-output.ts'
import { execIn, linesOf } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import type { CleanMachine } from '../../support/package/clean-machine.ts'
import { CONTAINER_ROOTS, Switch, startDocker } from '../../support/package/container-host.ts'
import {
  addDockerDropIn,
  expectDockerStaysStopped,
  expectRefusal,
  removeWhileDockerIsStopped,
  tryDefaultBridge,
  tryDockerNetwork,
  tryLowerMtu,
  tryOtherSubnets,
} from '../../support/package/docker-life.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import {
  BUSYBOX_IMAGE,
  expectTrueAddresses,
  HOST_POLL,
  JOIN_LINE,
  containersOutput as shown,
  containersStep as step,
  WebContainer,
} from '../../support/package/web-container.ts'

const EXAMPLE_SERVER = '10.244.1.130'
const RUN = 'podman run --network flannelette'

/**
 * What `leave` must restore. Podman keeps its own chains and directories after its last container. Docker's bridge gets a
 * new MAC at each boot, and its carrier depends on whether it has had a container. The package's boot unit
 * is active after any boot.
 */
async function stateOf(host: CleanMachine): Promise<string[]> {
  const text = await host.run(`
    { find /etc -type f -exec md5sum {} +; find /etc ! -type f; find /run /var/lib -xdev -path '*flannel*'; } | sort
    systemctl list-units --no-legend 'flannel*'; pgrep -x node || true
    ip -brief link; ip -4 route show table all; ip rule; cat /proc/sys/net/ipv4/ip_forward
    nft list ruleset 2>&1 | sed 's/counter packets [0-9]* bytes [0-9]*//' | grep -iE 'flannel|10\\.244' || true`)
  return linesOf(text)
    .filter((line) => !/\/etc\/(containers|cni)\b/.test(line))
    .filter((line) => !line.includes('flannelette-boot.service'))
    .map((line) => line.replace(/^eth0@\S+/, 'eth0'))
    .map((line) => line.replace(/^docker0 .*/, 'docker0').replace(/ linkdown$/, ''))
    .sort()
}

/** Connects the hosts as if they had no engine yet. */
async function connect(first: CleanMachine, second: CleanMachine): Promise<void> {
  await second.run(`${JOIN_LINE.exec(await first.run('flannelette init --engine none'))![0]} --engine none`)
}

/** Starts a daemon with flags that flanneld has too, and resolves with a function that stops it. */
async function startThirdNode(namespace: string, first: CleanMachine, shared: string): Promise<() => Promise<unknown>> {
  await first.run('flannelette invite host3 --flanneld 192.0.2.3')
  const directory = `${shared}/host3-login`
  const variable = (name: string) => first.run(`. host3-login/flanneld.env; echo "$FLANNELD_${name}"`)
  const flags = [
    '-etcd-endpoints=https://192.0.2.1:2479',
    `-etcd-cafile=${directory}/ca.pem`,
    `-etcd-certfile=${directory}/client.pem`,
    `-etcd-keyfile=${directory}/client.key`,
    `-etcd-username=${await variable('ETCD_USERNAME')}`,
    `-subnet-file=${directory}/subnet.env`,
  ]
  const env = { ...process.env, FLANNELD_ETCD_PASSWORD: await variable('ETCD_PASSWORD') }
  const argv = ['netns', 'exec', namespace, ...flannelette('run', ...flags, '--state-dir', directory)]
  const daemon = spawn('ip', argv, { env, stdio: ['ignore', 'ignore', 'inherit'] })
  const ended = once(daemon, 'exit')
  const stop = () => {
    daemon.kill()
    return ended
  }
  onTestFinished(async () => void (await stop()))
  return stop
}

/** Both ways to give Docker addresses of the node, each with a reboot. Resolves with the container that stays. */
async function tryDocker(lan: Switch, port: number, host: CleanMachine, peer: WebContainer): Promise<WebContainer> {
  const reboot = async () => {
    // httpd ignores SIGTERM as process 1, and the shutdown would wait for it.
    await host.run('docker stop -t 0 web')
    await host.reboot(() => lan.connect(port))
  }
  await tryDefaultBridge(host, peer, reboot)
  const web = await tryDockerNetwork(host, `192.0.2.${port}`, peer)
  await reboot()
  await expectTrueAddresses(web, peer)
  await host.run('docker exec web busybox ping -c 1 192.0.2.254')
  const lastRun = 'journalctl --boot --unit flannelette-docker --output cat'
  await expect.poll(() => host.run(lastRun), HOST_POLL).toContain('nothing had to change')
  return web
}

test('containers of two hosts see each other, also after reboots, until the hosts leave', async (context) => {
  const obstacle = packageObstacle(...Object.values(CONTAINER_ROOTS))
  if (obstacle !== null) context.skip(obstacle)
  const release = temporaryDirectory()
  await packInto(release)
  const lan = new Switch()
  const hosts = await Promise.all([
    lan.boot(1, CONTAINER_ROOTS[12], release),
    lan.boot(2, CONTAINER_ROOTS[13], release),
  ])
  const [first, second] = hosts
  const podmanWebs = [new WebContainer(first, 'podman'), new WebContainer(second, 'podman')] as const
  await Promise.all(hosts.map((host) => host.run('apt-get install -y ./flannelette_*.deb')))
  // The installation leaves a short job running.
  for (const host of hosts) await expect.poll(() => host.run('pgrep -ax node || true'), HOST_POLL).toBe('')
  const fresh = await Promise.all(hosts.map(stateOf))

  await connect(first, second)
  for (const host of hosts) expectShown(await host.run(`exec 2>&1\n${step('Podman')}`), shown('Podman'))
  const server = await podmanWebs[0].address()
  await expectTrueAddresses(...podmanWebs)
  const attached = await second.run(`exec 2>&1\n${step('Network namespaces').replace(EXAMPLE_SERVER, server)}`)
  expectShown(attached, shown('Network namespaces'))
  await second.run(`flannelette attach blue; ip netns exec blue ping -c 1 ${await podmanWebs[1].address()}`)
  for (const host of hosts) {
    const mtuBytes = Number(await host.run('. /run/flannel/subnet.env; echo $FLANNEL_MTU'))
    expect(await host.run('podman exec web cat /sys/class/net/eth0/mtu')).toBe(String(mtuBytes))
    expect(JSON.parse(await host.run('flannelette podman-network --json'))).toMatchObject({ changes: [], mtuBytes })
    expect
      .soft(await host.attempt('flannelette doctor --peers --strict'))
      .toMatchObject({ exitCode: 0, stdout: expect.stringContaining('nothing wrong found') })
  }
  // A published port answers a container of the same network, which needs Podman's masquerading.
  await first.run(`${RUN} -d --name port --hostname port -p 8080:80 ${BUSYBOX_IMAGE} httpd -f`)
  await expect.poll(() => podmanWebs[0].fetch('192.0.2.1:8080'), HOST_POLL).toBe('port')
  await first.run('podman rm --force --time 0 port')

  for (const [index, host] of hosts.entries()) {
    // httpd ignores SIGTERM as process 1, and the shutdown would wait for it.
    await host.run('podman stop --time 0 web')
    await host.reboot(() => lan.connect(index + 1))
    await host.run('systemctl is-active flannelette; systemctl is-active podman-restart')
    await expectTrueAddresses(...podmanWebs)
  }

  const third = lan.connect(3)
  const stopThird = await startThirdNode(third, first, release)
  for (const web of podmanWebs) {
    const address = await web.address()
    await expect.poll(() => execIn(third, 'ping', '-c1', '-W1', address), HOST_POLL).toContain('1 received')
  }
  await stopThird()

  const busy = await stateOf(second)
  expect(await second.attempt('flannelette leave --yes')).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('containers use it: web'),
  })
  expect(await stateOf(second)).toEqual(busy)
  await second.run(
    'podman rm --force --time 0 web; ip netns add green; flannelette attach green; flannelette leave --yes',
  )
  await first.run('podman rm --force --time 0 web; flannelette leave --yes --force --delete-store')
  expect(await Promise.all(hosts.map(stateOf))).toEqual(fresh)
  for (const host of hosts) expect(await host.run('podman network ls --quiet')).toBe('podman')

  // Docker 20.10 on the first host, Podman on the second.
  await Promise.all(hosts.map(startDocker))
  const freshWithDocker = await stateOf(first)
  await connect(first, second)
  await second.run(step('Podman'))
  await tryDocker(lan, 1, first, podmanWebs[1])
  await second.run('podman rm --force --time 0 web; flannelette leave --yes')
  await expectRefusal(first, 'flannelette leave --yes --force --delete-store', 'containers use it: web')
  await first.run('docker rm --force web')
  await expectDockerStaysStopped(first)
  await tryOtherSubnets(first)
  await first.run('flannelette leave --yes --force --delete-store')
  expect(await first.run("docker network ls --format '{{.Name}}'")).toBe('bridge\nhost\nnone')
  expect.soft(await stateOf(first)).toEqual(freshWithDocker)
  const remedy = await removeWhileDockerIsStopped(first)
  // A drop-in that the operator has forgotten does not keep Docker from starting, and does not start the daemon.
  await addDockerDropIn(first)
  await first.run('systemctl daemon-reload; timeout 60 systemctl restart docker')
  expect((await first.attempt('systemctl is-active flannelette')).stdout).toBe('inactive\n')
  expect(await first.run(remedy)).toBe('flannelette')

  // Podman on the first host, Docker 26.1 on the second.
  await connect(first, second)
  await first.run(step('Podman'))
  await tryLowerMtu(await tryDocker(lan, 2, second, podmanWebs[0]), podmanWebs[0])

  // After a purge of the package nobody could repeat `leave`, so a container must not hold it up.
  for (const host of [second, first]) {
    expect(await host.run('dpkg --remove flannelette; dpkg --purge flannelette')).toContain(
      'disconnected the container web',
    )
    expect(await host.run('ls /etc/flannelette/*.key /etc/systemd/system/flannelette* 2>/dev/null || true')).toBe('')
  }
  expect(await first.run('podman ps --format {{.Names}}; podman network ls --quiet')).toBe('web\npodman')
  expect(await second.run('docker ps --format {{.Names}}; docker network ls --format {{.Name}}')).toBe(
    'web\nbridge\nhost\nnone',
  )
})
