// Two daemons on one host, each in another network that it shares with a second host. Network "red" has the largest VNI,
// IANA's port and a kernel VTEP as its other node; network "blue" has flannel's defaults.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { formatIpv4 } from '../../../dataplane/wire/address.ts'
import * as ethernet from '../../../dataplane/wire/ethernet.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import * as udp from '../../../dataplane/wire/udp.ts'
import * as vxlan from '../../../dataplane/wire/vxlan.ts'
import { attempt } from '../../../src/host/command.ts'
import { viewOf } from '../../support/engine/packets.ts'
import { execIn, ip } from '../../support/host/own-namespace.ts'
import { answered } from '../../support/lab/answered.ts'
import { Capture } from '../../support/lab/capture.ts'
import {
  flannelette,
  type Host,
  nodeOfNetwork,
  readyDaemon,
  runDaemons,
  startDaemon,
  twoHosts,
} from '../../support/lab/daemon-under-test.ts'

const RED = { Network: '10.66.0.0/16', Backend: { Type: 'vxlan', VNI: 0xffffff, Port: 4789 } }
const BLUE = { Network: '10.77.0.0/16', Backend: { Type: 'vxlan' } }
const MORE = ['--ip-masq', '--ip-blackhole-route', '--iptables-resync', '1']

const shows = (host: Host, ...args: string[]) => ip('-n', host.namespace, ...args)
const rulesOf = (host: Host) => execIn(host.namespace, 'iptables-save')
const command = (host: Host, ...args: string[]) => attempt(flannelette(...args), { namespace: host.namespace })

type Networks = Awaited<ReturnType<typeof twoNetworks>>

async function twoNetworks() {
  const [first, second] = twoHosts()
  const hosts = {
    red: [nodeOfNetwork(first, 'red', RED), nodeOfNetwork(second, 'red', RED)],
    blue: [nodeOfNetwork(first, 'blue', BLUE), nodeOfNetwork(second, 'blue', BLUE)],
  } as const
  const red = [startDaemon(hosts.red[0], MORE), startDaemon(hosts.red[1], [...MORE, '--dataplane', 'kernel'])] as const
  await Promise.all(red.map((daemon) => daemon.ready(1)))
  const [blueHere, blueThere] = await runDaemons(hosts.blue, MORE)
  return { hosts, red, blue: [blueHere!, blueThere!] as const, here: hosts.red[0] }
}

test('two networks on one host, one with a kernel peer: both work, and one can be removed without affecting the other', async () => {
  const networks = await twoNetworks()
  await expectBothAnswer(networks)
  await expectOwnRules(networks)
  await expectCleanupKeepsBlue(networks)
  const { hosts, red, blue, here } = networks
  await readyDaemon(hosts.red[0], 1, MORE)
  expect(await answered(here.namespace, red[1].overlayAddress)).toBe(3)
  expect(await answered(here.namespace, blue[1].overlayAddress)).toBe(3)
  // The daemons check their rules every second, and none has found those of another daemon in their place.
  for (const daemon of [...red, ...blue]) expect(daemon.output).not.toContain('firewall-repaired')
  expect(blue[0].warnings).toEqual([])
})

async function expectBothAnswer({ hosts, red, blue, here }: Networks): Promise<void> {
  const filter = 'udp dst port 4789'
  const capture = await Capture.start({ namespace: here.namespace, direction: 'inout', filter })
  expect(await answered(here.namespace, red[1].overlayAddress)).toBe(3)
  // A busy engine sends two requests in one batch, which the capture shows as one frame.
  const frames = await capture.stop(4)
  const outer = new Set(frames.map((frame) => headersOf(frame)))
  expect([...outer].sort()).toEqual([
    '192.0.2.1 > 192.0.2.2 flags 8, VNI 16777215',
    '192.0.2.2 > 192.0.2.1 flags 8, VNI 16777215',
  ])
  expect(await answered(here.namespace, blue[1].overlayAddress)).toBe(3)
  expect([red[0].status?.node?.device, blue[0].status?.node?.device]).toEqual(['flannel.xffffff', 'flannel.1'])
  expect(shows(hosts.red[1], '-d', 'link', 'show', 'flannel.xffffff')).toContain('vxlan id 16777215 ')
  const status = await command(here, 'status', '--state-dir', hosts.red[0].stateDirectory, '-o', 'json')
  expect(JSON.parse(status.stdout)).toMatchObject({ ready: true, status: { node: { vni: 0xffffff, port: 4789 } } })
}

/** Each daemon has its own chains and blackhole route. */
async function expectOwnRules({ here }: Networks): Promise<void> {
  const chains = () =>
    rulesOf(here)
      .match(/^:FLANNEL-\S+/gm)
      ?.sort()
  await expect.poll(chains).toEqual([':FLANNEL-FWD', ':FLANNEL-FWD-2', ':FLANNEL-POSTRTG', ':FLANNEL-POSTRTG-2'])
  const blackholes = () => shows(here, 'route', 'show', 'type', 'blackhole').trim().split('\n').length
  await expect.poll(blackholes).toBe(2)
}

async function expectCleanupKeepsBlue({ hosts, red, blue, here }: Networks): Promise<void> {
  const traffic = answered(here.namespace, blue[1].overlayAddress, 60)
  const files = ['--state-dir', hosts.red[0].stateDirectory, '--subnet-file', hosts.red[0].subnetFile]
  const busy = await command(here, 'cleanup', '--dry-run', ...files)
  expect(busy).toMatchObject({ exitCode: 1, stderr: expect.stringContaining(`pid ${red[0].pid}`) })
  expect(await red[0].end('SIGTERM')).toMatchObject({ exitCode: 0 })
  const cleaned = await command(here, 'cleanup', '--yes', '--state', ...files)
  expect(cleaned).toMatchObject({ exitCode: 0, stderr: expect.stringContaining(`(pid ${blue[0].pid}) uses stays`) })
  expect(await traffic).toBe(60)

  const left = [shows(here, 'link', 'show'), shows(here, 'route', 'show'), rulesOf(here)].join('\n')
  expect(left).not.toMatch(/10\.66\.|flannel\.xffffff|FLANNEL-POSTRTG\s|FLANNEL-FWD\s/)
  expect(left).toMatch(/FLANNEL-POSTRTG-2/)
  expect(shows(here, 'route', 'show', '10.77.0.0/16')).toContain('dev flannel.1')
  expect(readFileSync(hosts.blue[0].subnetFile, 'utf8')).toContain('FLANNEL_NETWORK=10.77.0.0/16')
}

test('a second daemon is refused a port that the kernel would let it share, and the first continues', async () => {
  const [first] = twoHosts()
  const one = startDaemon(nodeOfNetwork(first, 'blue', BLUE), ['--workers', '2'])
  await one.ready(0)
  const config = { ...RED, Backend: { Type: 'vxlan', VNI: 5 } }
  const other = startDaemon(nodeOfNetwork(first, 'red', config), ['--workers', '2'])
  expect(await other.exited()).toBe(1)
  expect(other.messages.join()).toMatch(/UDP 192\.0\.2\.1:8472 is used by another daemon on this host \(pid \d+/)
  expect(one.status?.state).toBe('ready')
})

/** Outer addresses, VXLAN flags and VNI of a frame. */
function headersOf(frame: Uint8Array): string {
  const view = viewOf(frame)
  const at = ethernet.HEADER_LEN + ipv4.HEADER_LEN + udp.HEADER_LEN
  const from = ipv4.getSource(view, ethernet.HEADER_LEN)
  const to = ipv4.getDestination(view, ethernet.HEADER_LEN)
  return `${formatIpv4(from)} > ${formatIpv4(to)} flags ${vxlan.getFlags(view, at)}, VNI ${vxlan.getVni(view, at)}`
}
