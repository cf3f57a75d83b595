// Two hosts on a LAN whose network runs over a second link, as over a VPN. The LAN has the default routes.
import { expect, test } from 'vitest'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import { ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { PrivateHost } from '../../support/host/private-host.ts'
import { joinLineIn } from '../../support/host/setup-steps.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const WAIT = { interval: 300 }
const STORE = '/var/lib/flannelette-etcd'
const VPN_DOWN = 'ip -4 address flush dev vpn0'
const VPN_UP = 'ip address add 10.8.0.2/24 dev vpn0'

async function makeHosts(): Promise<[PrivateHost, PrivateHost]> {
  const one = ownNamespace()
  const other = ownNamespace()
  for (const name of ['eth0', 'vpn0'])
    ip('-n', one, ...`link add ${name} type veth peer name ${name} netns ${other}`.split(' '))
  const configure = async (namespace: string, octet: number) => {
    const host = await PrivateHost.inNamespace(namespace)
    await host.sh(`for name in lo eth0 vpn0; do ip link set $name up; done
ip address add 192.0.2.${octet}/24 dev eth0; ip address add 10.8.0.${octet}/24 dev vpn0
ip route add default via 192.0.2.${3 - octet}`)
    await expect.poll(() => host.sh('ip link show vpn0'), WAIT).toContain('state UP')
    return host
  }
  return Promise.all([configure(one, 1), configure(other, 2)])
}

async function readStatus(host: PrivateHost): Promise<DaemonStatus> {
  return JSON.parse(await host.sh('cat /var/lib/flannelette/status.json'))
}

async function untilLinkIsMissed(host: PrivateHost): Promise<void> {
  const readCodes = async () => (await readStatus(host)).conditions?.map(({ code }) => code)
  await expect.poll(readCodes, WAIT).toContainEqual(expect.stringMatching(/^underlay-(gone|missing)$/))
}

test('neither tunnel nor store leaves a link that is late or gone, until the operator moves them', async () => {
  const [first, host] = await makeHosts()
  const init = await first.startNode('init --iface vpn0')
  const folder = `${temporaryDirectory()}/member`
  expect(await first.command(`add-member 10.8.0.2 ${folder}`)).toMatchObject({ exitCode: 0 })
  let node = await host.startNode(`${/join \S+ --token \S+/.exec(init.output.stdout)![0]} --member ${folder}`)
  const { subnet } = (await readStatus(host)).lease!
  const untilKeeperSays = (text: string) =>
    expect.poll(() => node.output.stdout + node.output.stderr, WAIT).toContain(text)
  const expectTunnelAt = async (publicIp: string) => {
    await expect.poll(async () => (await readStatus(first)).peers, WAIT).toMatchObject([{ subnet, publicIp }])
    expect((await readStatus(host)).lease).toMatchObject({ publicIp })
    expect(await host.sh(`cat ${STORE}/member/etcd.yaml`)).not.toContain('192.0.2.2')
  }

  await host.sh(VPN_DOWN)
  await untilLinkIsMissed(host)
  await untilKeeperSays('eth0 is in another network')
  expect((await host.command('status')).stdout.replace(/\s+/g, ' ')).toContain('flannelette join --iface NAME')
  await host.sh(VPN_UP)
  await first.sh(`ping -c 1 -w 30 ${subnet.split('/')[0]}`)
  await expectTunnelAt('10.8.0.2')

  // This is the state directory as release 0.4.0 leaves it.
  await node.interrupt()
  await host.sh(
    `${VPN_DOWN}; cd /var/lib/flannelette; echo {} > status.json; sed -i 's/,"Attachment":{[^}]*}//' lease.json`,
  )
  const starting = host.startNode('join')
  await untilLinkIsMissed(host)
  await host.sh(VPN_UP)
  node = await starting
  await first.sh(`ping -c 1 -w 30 ${subnet.split('/')[0]}`)
  await expectTunnelAt('10.8.0.2')

  await node.interrupt()
  node = await host.startNode('join --iface eth0')
  await expect.poll(() => host.sh(`cat ${STORE}/interface`), WAIT).toContain('vpn0')
  await host.sh(VPN_DOWN)
  await untilKeeperSays('Bring vpn0 up')
  await expectTunnelAt('192.0.2.2')
})

test('a VPN that keeps its address and loses its route sends nothing by the default route', async () => {
  const [first, host] = await makeHosts()
  const init = await first.startNode('init --iface vpn0')
  const node = await host.startNode(joinLineIn(init.output.stdout))
  const peer = (await readStatus(first)).node!.overlayAddress
  await host.sh(`nft 'add table ip leaks; add chain ip leaks out { type filter hook postrouting priority 0; };
add rule ip leaks out oifname "eth0" ip daddr 10.8.0.1 counter'`)
  const readCodes = async () => (await readStatus(host)).conditions?.map(({ code }) => code)

  await host.sh(`ip route delete 10.8.0.0/24 dev vpn0; ! ping -c 1 -W 0.3 ${peer}`)
  await expect.poll(readCodes, WAIT).toContain('underlay-unrouted')
  await host.sh(`ip link set vpn0 down; ! ping -c 1 -W 0.3 ${peer}`)
  await host.sh('ip link set vpn0 up')
  await expect.poll(readCodes, WAIT).not.toContain('underlay-unrouted')
  await host.sh(`ping -c 1 -w 30 ${peer}`)
  expect(await host.sh('nft list table ip leaks')).toContain('packets 0 ')

  await node.interrupt()
  expect(await host.command('leave --yes')).toMatchObject({ exitCode: 0 })
  expect(await host.sh('ip route show table all; ip rule')).not.toMatch(/unreachable|32765:/)
})

test('a restore on a new host keeps store and tunnel in the VPN of the lost host', async () => {
  const [first, host] = await makeHosts()
  const file = `${temporaryDirectory()}/backup`
  const init = await first.startNode('init --iface vpn0')
  await first.command(`backup ${file}`)
  await init.interrupt()
  const restored = await host.startNode(`init --restore ${file}`)
  expect(restored.output.stdout).toContain('join 10.8.0.2 ')
  expect((await readStatus(host)).lease).toMatchObject({ publicIp: '10.8.0.2' })
})
