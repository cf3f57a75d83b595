// Two hosts on a LAN whose network runs over a second link, as over a VPN. The LAN has the default routes.
import { expect, test } from 'vitest'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import { ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { PrivateHost } from '../../support/host/private-host.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const WAIT = { timeout: 60_000, interval: 300 }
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
  await untilKeeperSays('bring vpn0 up')
  await expectTunnelAt('192.0.2.2')
}, 300_000)
