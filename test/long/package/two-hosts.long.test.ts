// The commands of docs/containers.md, word for word, with the .deb on a fresh Debian 12 and a fresh Debian 13: Podman 4 with
// iptables, and Podman 5 with nftables. Then both hosts reboot, a third node joins with flanneld's flags, and all leave.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { codeBlocks } from '../../support/docs/code-blocks.ts'
import { execIn, linesOf } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import type { CleanMachine } from '../../support/package/clean-machine.ts'
import { PODMAN_ROOTS, Switch } from '../../support/package/container-host.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { textOf } from '../../support/rules/source-tree.ts'

const EXAMPLE_SERVER = '10.244.1.130'
const RUN = 'podman run --network flannelette'
const IMAGE = 'docker.io/library/busybox'
const POLL = { timeout: 60_000, interval: 500 }

/** Returns the commands under a heading of the page. */
function step(title: string, block = 0): string {
  const sections = textOf('docs/containers.md').split(/^## /m)
  return codeBlocks(sections.find((section) => section.startsWith(title))!, 'sh')[block]!
}

function addressOfServer(host: CleanMachine): Promise<string> {
  return host.run("podman inspect --format '{{.NetworkSettings.Networks.flannelette.IPAddress}}' web")
}

async function lastClientOf(host: CleanMachine): Promise<string | undefined> {
  return (await host.run('podman logs --tail 1 web 2>&1')).match(/\d+(\.\d+){3}/)?.[0]
}

/** The container `web` of each host fetches a page from that of the other, which must log its address. */
async function expectTrueAddresses(first: CleanMachine, second: CleanMachine): Promise<void> {
  for (const [client, server] of [
    [first, second],
    [second, first],
  ] as const) {
    const fetch = `timeout 5 podman exec web wget -qO- http://${await addressOfServer(server)}/etc/hostname`
    await expect.poll(() => client.run(fetch), POLL).toBe('web')
    await expect.poll(() => lastClientOf(server), POLL).toBe(await addressOfServer(client))
  }
}

/** What `leave` must restore. Podman keeps its own chains and directories after its last container. */
async function stateOf(host: CleanMachine): Promise<string[]> {
  const text = await host.run(`
    find /etc -type f -exec md5sum {} +; find /etc ! -type f; find /run /var/lib -xdev -path '*flannel*'
    systemctl list-units --no-legend 'flannel*'; pgrep -x node || true
    ip -brief link; ip -4 route show table all; ip rule; cat /proc/sys/net/ipv4/ip_forward
    nft list ruleset 2>&1 | sed 's/counter packets [0-9]* bytes [0-9]*//' | grep -iE 'flannel|10\\.244' || true`)
  return linesOf(text)
    .filter((line) => !/\/etc\/(containers|cni)\b/.test(line))
    .map((line) => line.replace(/^eth0@\S+/, 'eth0'))
    .sort()
}

/** Starts a daemon with flags that flanneld has too, and resolves with a function that stops it. */
async function startThirdNode(namespace: string, first: CleanMachine): Promise<() => Promise<unknown>> {
  const directory = temporaryDirectory()
  for (const name of ['ca.pem', 'client.pem', 'client.key']) {
    writeFileSync(join(directory, name), `${await first.run(`cat /etc/flannelette/${name}`)}\n`)
  }
  const variable = (name: string) => first.run(`. /etc/default/flannelette; echo "$FLANNELETTE_${name}"`)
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

test('containers of two hosts see each other, also after reboots, until the hosts leave', {
  timeout: 900_000,
}, async (context) => {
  const obstacle = packageObstacle(...Object.values(PODMAN_ROOTS))
  if (obstacle !== null) context.skip(obstacle)
  const release = temporaryDirectory()
  await packInto(release)
  const lan = new Switch()
  const hosts = await Promise.all([lan.boot(1, PODMAN_ROOTS[12], release), lan.boot(2, PODMAN_ROOTS[13], release)])
  const [first, second] = hosts
  await Promise.all(hosts.map((host) => host.run(step('Install'))))
  await first.run(step('Install', 1))
  const fresh = await Promise.all(hosts.map(stateOf))

  for (const title of ['The first host', 'The second host']) expect(linesOf(step(title))).toHaveLength(3)
  const printed = await first.run(step('The first host'))
  const joinLine = /flannelette join \S+ --token \S+/.exec(printed)![0]
  const server = /addresses from (\S+) on/.exec(printed)![1]!
  const onSecond = step('The second host').replace(/flannelette join .*/, () => joinLine)
  const answer = await second.run(onSecond.replace(EXAMPLE_SERVER, server))
  expect(answer).toMatch(/\nweb$/)
  expect(await lastClientOf(first)).toBe(/addresses from (\S+) on/.exec(answer)![1])

  await second.run(step('The first host').replace(/^flannelette .*\n/gm, ''))
  await expectTrueAddresses(first, second)
  await second.run(step('Network namespaces').replace(EXAMPLE_SERVER, server))
  await second.run(`flannelette attach blue; ip netns exec blue ping -c 1 ${await addressOfServer(second)}`)
  for (const host of hosts) {
    const mtuBytes = Number(await host.run('. /run/flannel/subnet.env; echo $FLANNEL_MTU'))
    expect(await host.run('podman exec web cat /sys/class/net/eth0/mtu')).toBe(String(mtuBytes))
    expect(JSON.parse(await host.run('flannelette podman-network --json'))).toMatchObject({ changes: [], mtuBytes })
    expect
      .soft(await host.attempt('flannelette doctor --peers --strict'))
      .toMatchObject({ exitCode: 0, stdout: expect.stringContaining('nothing wrong found') })
  }
  // A published port answers a container of the same network, which needs Podman's masquerading.
  await first.run(`${RUN} -d --name port --hostname port -p 8080:80 ${IMAGE} httpd -f`)
  await expect
    .poll(() => first.run('timeout 5 podman exec web wget -qO- http://192.0.2.1:8080/etc/hostname'), POLL)
    .toBe('port')
  await first.run('podman rm --force --time 0 port')

  for (const [index, host] of hosts.entries()) {
    // httpd ignores SIGTERM as process 1, and the shutdown would wait for it.
    await host.run('podman stop --time 0 web')
    await host.reboot(() => lan.connect(index + 1))
    await host.run('systemctl is-active flannelette; systemctl is-active podman-restart')
    await expectTrueAddresses(first, second)
  }

  const third = lan.connect(3)
  const stopThird = await startThirdNode(third, first)
  for (const host of hosts) {
    const address = await addressOfServer(host)
    await expect.poll(() => execIn(third, 'ping', '-c1', '-W1', address), POLL).toContain('1 received')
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

  // After a removal of the package nobody could repeat `leave`, so a container must not hold it up.
  await first.run(step('The first host'))
  expect(await first.run('dpkg --remove flannelette')).toContain('disconnected the container web')
  expect(await first.run('podman ps --format {{.Names}}; podman network ls --quiet')).toBe('web\npodman')
  expect(await first.run('ls /etc/flannelette/*.key /etc/systemd/system/flannelette* 2>/dev/null || true')).toBe('')
})
