// The kernel's WireGuard in a guest talks with wireguard-go of a node on this machine: set up by our daemon, and by flanneld.
// The emulated processor needs a core for itself: on a busy machine, a start of Node takes it many minutes.
import { beforeEach, expect, onTestFinished, test } from 'vitest'
import { isInstalled, run } from '../../src/host/command.ts'
import { echo } from '../../src/host/echo.ts'
import type { DaemonStatus } from '../../src/model/status/daemon-status.ts'
import { PREFIX, startOnEtcd, Underlay } from '../support/etcd/etcd-network.ts'
import { Guest, guestObstacle, loadModules } from '../support/guests/guest.ts'
import { GUEST_LIMIT_MS } from '../support/guests/machine-process.ts'
import { mustRunIn } from '../support/guests/place.ts'
import { bridgeToTap } from '../support/guests/qemu.ts'
import { untilAnswered } from '../support/lab/answered.ts'
import { findingsIn } from '../support/lab/ask-in-host.ts'
import { flannelette } from '../support/lab/daemon-under-test.ts'
import { SteadyPing } from '../support/lab/steady-ping.ts'
import { PRESHARED_KEY, sessionsOf, wireguardFlags } from '../support/lab/wireguard-hosts.ts'

/** The guest can write only below /run. */
const STATE = '/run/state'
const IN_GUEST = { timeout: GUEST_LIMIT_MS, interval: 3000 }

beforeEach((context) => context.skip(guestObstacle() !== null, guestObstacle() ?? ''))

/** A node with the program, and a guest on its link with these further modules. */
async function nodeAndGuest(modules: readonly string[] = []) {
  const underlay = new Underlay()
  const etcd = await underlay.etcd()
  const config = { Network: '10.244.0.0/16', Backend: { Type: 'wireguard', PSK: PRESHARED_KEY } }
  etcd.ctl('put', `${PREFIX}/config`, JSON.stringify(config))
  const host = underlay.host(1)
  const daemon = startOnEtcd(host, [etcd], ['--dataplane', 'userspace', ...wireguardFlags(host)])
  const place = underlay.place(2)
  const links = [{ tap: bridgeToTap(place.namespace, 'eth0'), address: `${place.address}/24` }]
  const guest = await Guest.boot({ namespace: place.namespace, links })
  onTestFinished(() => guest.stop())
  await loadModules(guest, 'wireguard', ...modules)
  const inGuest = async (line: string) => (await mustRunIn(guest, ['sh', '-c', line])).trim()
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') console.log(await inGuest('tail -n 30 /run/log'))
  })
  await daemon.ready(0)

  /** Waits for the guest's lease, and sends packets of the full size both ways. Resolves with the guest's overlay address. */
  async function expectTraffic(): Promise<string> {
    await expect.poll(() => daemon.status!.peers.length, IN_GUEST).toBe(1)
    const address = daemon.status!.peers[0]!.subnet.split('/')[0]!
    await untilAnswered(host.namespace, address, GUEST_LIMIT_MS)
    expect(await inGuest('cat /sys/class/net/flannel-wg/uevent')).toContain('DEVTYPE=wireguard')
    const full = { count: 3, waitMs: 10_000, packetBytes: 1420, dontFragment: true }
    expect(await echo(address, full, host)).toMatchObject({ received: 3 })
    await inGuest(`ping -c 1 -W 10 -s 1392 ${daemon.overlayAddress}`)
    return address
  }
  const flags = `--etcd-endpoints=${etcd.url} --iface=eth0 --iptables-forward-rules=false`
  return { etcd, host, daemon, inGuest, flags, expectTraffic }
}

test("our daemon uses the kernel's device, which forwards through a restart and goes with cleanup", async () => {
  const { host, daemon, inGuest, flags, expectTraffic } = await nodeAndGuest()
  const ours = flannelette().join(' ')
  /** Resolves with the process id when the log has the line of that start. */
  const start = async (number: number) => {
    const pid = await inGuest(`touch /run/log; ${ours} run ${flags} --state-dir ${STATE} >>/run/log 2>&1 & echo $!`)
    await inGuest(`{ tail -n +1 -f /run/log 2>&1 & } | grep -m ${number} 'ready, forwarding packets'`)
    return pid
  }
  const stop = (pid: string) => inGuest(`kill ${pid}; while [ -e /proc/${pid}/exe ]; do sleep 0.2; done`)
  const status = async () => JSON.parse(await inGuest(`cat ${STATE}/status.json`)) as DaemonStatus
  const expectSession = (pid: string) =>
    expect.poll(status, IN_GUEST).toMatchObject({
      pid: Number(pid),
      state: 'ready',
      driver: 'kernel',
      wireguard: { program: null, hasPresharedKey: true },
      peers: [{ sessions: [{ publicKey: daemon.status!.wireguard!.publicKey, lastHandshake: expect.any(String) }] }],
    })

  const first = await start(1)
  const address = await expectTraffic()
  await expectSession(first)
  const digest = await inGuest(
    'cd /run; head -c 2097152 /dev/urandom >data; busybox httpd -p 7000 >/dev/null 2>&1; sha256sum <data',
  )
  const fetch = ['sh', '-c', `busybox wget -qO- http://${address}:7000/data | sha256sum`]
  expect((await run(fetch, { ...host, timeoutMs: GUEST_LIMIT_MS })).trim()).toBe(digest)

  // A hundred packets a second would leave the emulated processor no time for the daemon.
  const steady = new SteadyPing(host.namespace, address, 56, ['-i', '0.2'])
  await stop(first)
  const second = await start(2)
  await expectSession(second)
  expect((await steady.end()).lost).toEqual([])
  expect(await inGuest('cat /run/log')).not.toContain(PRESHARED_KEY)

  // The guest lacks modules that other checks need.
  const { findings } = findingsIn(JSON.parse(await inGuest(`${ours} doctor --state-dir ${STATE} --json || true`)))
  expect(findings.filter(({ check }) => check === 'wireguard-program')).toMatchObject([
    { severity: 'ok', message: "the kernel's WireGuard carries flannel-wg" },
  ])

  await stop(second)
  await inGuest(`${ours} cleanup --state-dir ${STATE} --yes`)
  expect(await inGuest('ls /sys/class/net')).not.toContain('flannel-wg')
})

test('flanneld is a peer, and its lease has the same form', async (context) => {
  context.skip(!isInstalled('flanneld'), 'there is no flanneld in PATH')
  const { etcd, daemon, inGuest, flags, expectTraffic } = await nodeAndGuest(['br_netfilter'])
  const flanneld = (await run(['sh', '-c', 'command -v flanneld'])).trim()
  await inGuest(`${flanneld} ${flags} >/run/log 2>&1 &`)
  await expectTraffic()
  const { lease, peers, wireguard } = daemon.status!
  const leaseValue = (subnet: string) => etcd.value(`${PREFIX}/subnets/${subnet.replace('/', '-')}`)
  const theirKey = sessionsOf(daemon.status!)[0]!.publicKey
  const asTheirs = leaseValue(lease!.subnet).replace(wireguard!.publicKey!, theirKey).replace('192.0.2.1', '192.0.2.2')
  expect(asTheirs).toBe(leaseValue(peers[0]!.subnet))
})
