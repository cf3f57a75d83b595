// A real flanneld, which does not know `Backend.Hub`, in a network that has one. It needs a guest for the kernel's WireGuard.
import { expect, onTestFinished, type TestContext, test } from 'vitest'
import { isInstalled, run } from '../../src/host/command.ts'
import { PREFIX, startOnEtcd } from '../support/etcd/etcd-network.ts'
import { EtcdServer } from '../support/etcd/etcd-server.ts'
import { Guest, guestObstacle, loadModules } from '../support/guests/guest.ts'
import { GUEST_LIMIT_MS } from '../support/guests/machine-process.ts'
import { mustRunIn } from '../support/guests/place.ts'
import { bridgeToTap } from '../support/guests/qemu.ts'
import { execIn } from '../support/host/own-namespace.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import { answered, untilAnswered } from '../support/lab/answered.ts'
import { CONFIG } from '../support/lab/daemon-under-test.ts'
import { HOSTS, type HostName, makeHomes, UPSTREAM } from '../support/lab/homes.ts'
import { wireguardFlags } from '../support/lab/wireguard-hosts.ts'

const IN_GUEST = { timeout: GUEST_LIMIT_MS, interval: 3000 }

/** A real flanneld in a guest at the place of one host, and daemons with wireguard-go at two others. */
async function besideFlanneld(place: HostName, names: readonly HostName[], context: TestContext) {
  context.skip(guestObstacle() !== null, guestObstacle() ?? '')
  context.skip(!isInstalled('flanneld'), 'there is no flanneld in PATH')
  const namespaces = makeHomes()
  const etcd = await EtcdServer.launch({
    namespace: namespaces.internet,
    address: UPSTREAM,
    clientPort: 2379,
    peerPort: 2380,
  })
  onTestFinished(() => etcd.stop())
  await etcd.ready()
  const Backend = { Type: 'wireguard', PersistentKeepaliveInterval: 25, Hub: HOSTS.vps.address }
  etcd.ctl('put', `${PREFIX}/config`, JSON.stringify({ ...CONFIG, EnableNFTables: true, Backend }))
  const { address, home } = HOSTS[place]
  const links = [{ tap: bridgeToTap(namespaces[place], 'eth0'), address: `${address}/24` }]
  const guest = await Guest.boot({ namespace: namespaces[place], links })
  onTestFinished(() => guest.stop())
  await loadModules(guest, 'wireguard', 'br_netfilter', 'nft_chain_nat', 'nft_masq')
  const flanneld = (await run(['sh', '-c', 'command -v flanneld'])).trim()
  const route = `ip route add default via ${home === null ? UPSTREAM : '192.168.1.1'}`
  const flags = `--etcd-endpoints=${etcd.url} --iface=eth0 --ip-masq`
  await mustRunIn(guest, ['sh', '-c', `${route}; ${flanneld} ${flags} >/run/log 2>&1 &`])
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') console.log(await mustRunIn(guest, ['tail', '/run/log']))
  })
  const files = temporaryDirectory()
  const daemons = names.map((name) => {
    const paths = { store: 'etcd', stateDirectory: `${files}/${name}`, subnetFile: `${files}/${name}.env` }
    const host = { ...paths, namespace: namespaces[name], address: HOSTS[name].address }
    return startOnEtcd(host, [etcd], ['--dataplane=userspace', '--ip-masq', ...wireguardFlags(host)])
  })
  for (const daemon of daemons) await expect.poll(() => daemon.status?.peers.length, IN_GUEST).toBe(2)
  const lease = daemons[0]!.status!.peers.find(({ publicIp }) => publicIp === address)!
  return { namespaces, daemons, flanneldAddress: lease.subnet.split('/')[0]! }
}

test('flanneld as the hub forwards, and its rules for nftables keep the source', async (context) => {
  const { namespaces, daemons } = await besideFlanneld('vps', ['anna', 'cleo'], context)
  const rule = `ip saddr != ${daemons[0]!.overlayAddress} icmp type echo-request drop`
  execIn(namespaces.cleo, 'nft', `table ip only { chain in { type filter hook input priority 0; ${rule}; }; }`)
  await untilAnswered(namespaces.anna, daemons[1]!.overlayAddress, IN_GUEST.timeout)
})

test('flanneld behind NAT reaches the hub, and no node through it', async (context) => {
  const { namespaces, daemons, flanneldAddress } = await besideFlanneld('cleo', ['vps', 'anna'], context)
  await untilAnswered(namespaces.vps, flanneldAddress, IN_GUEST.timeout)
  const messages = () => daemons[1]!.status!.conditions!.map(({ message }) => message)
  await expect.poll(messages, IN_GUEST).toEqual([expect.stringContaining('never answered through')])
  expect(await answered(namespaces.anna, flanneldAddress)).toBe(0)
})
