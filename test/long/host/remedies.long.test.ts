// Remedies that change the devices, routes and settings of a host. A shell runs each as printed, and it must cure its fault.
import { existsSync } from 'node:fs'
import { describe, expect, onTestFinished, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { hostFiles } from '../../../src/learn/lab/lab-state.ts'
import { type Advice, commandsOfSteps, printedSteps, runSteps } from '../../support/commands/remedy-steps.ts'
import { askDoctor } from '../../support/lab/ask-in-host.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { expectState, labUnderTest, outputOn, statusOf } from '../../support/lab/lab-under-test.ts'
import { USER_LIMIT } from '../../support/lab/lab-user.ts'

const POLL = { timeout: 60_000, interval: 300 }

const lab = labUnderTest({ name: 'remedies', hosts: 2, pods: 1 })
const shell = (line: string, member = 'host1') => outputOn(lab(), member, 'sh', '-ec', line)

/** Runs the steps that can run as they stand. The others are alternatives. */
function follow(advice: Advice, run: (line: string) => unknown = shell): Promise<unknown> {
  return runSteps(advice, run, { only: ({ hasPlaceholder }) => !hasPlaceholder })
}

async function remediesOf(check: string, asked = lab()) {
  const { findings } = await askDoctor(asked, 'host1')
  return findings.filter((finding) => finding.check === check && finding.remedy !== null)
}

async function expectCure(check: string, fault: string): Promise<void> {
  await shell(fault)
  const remedies = await remediesOf(check)
  expect(remedies).toHaveLength(1)
  await follow(remedies[0])
  expect(await remediesOf(check)).toEqual([])
}

async function expectPodsToAnswer(): Promise<void> {
  await expect.poll(async () => (await lab().ping('pod1.1', 'pod2.1', { count: 1 })).received, POLL).toBe(1)
}

test.for([
  ['mtu', 'ip link set cni0 mtu 1500'],
  ['offloads', 'ethtool -K eth0 gro off'],
  ['kernel-vtep', 'ip link add other type vxlan id 7 dstport 8472'],
  [
    'router-advertisements',
    'sysctl -w net.ipv6.conf.eth0.disable_ipv6=0 net.ipv6.conf.eth0.forwarding=1 net.ipv6.conf.eth0.accept_ra=1; ip route add 2001:db8::/64 dev eth0 proto ra',
  ],
  ['pods-masqueraded', 'iptables -t nat -I POSTROUTING -s 10.244.1.0/24 -j MASQUERADE'],
  ['underlay-interface', 'ip link set eth0 down'],
] as const)('the remedy of %s cures "%s"', async ([check, fault]) => {
  await expectCure(check, fault)
  await expectPodsToAnswer()
})

test('the remedy of br-netfilter turns it on', async (context) => {
  if (!existsSync('/proc/sys/net/bridge')) context.skip('this kernel has not loaded br_netfilter')
  await expectCure(
    'br-netfilter',
    'iptables -N KUBE-FORWARD; iptables -A FORWARD -j KUBE-FORWARD; sysctl -w net.bridge.bridge-nf-call-iptables=0',
  )
})

test.for([
  ['mtu', 'ip link set flannel.1 mtu 1300'],
  ['overlay-device', 'ip link set flannel.1 down'],
] as const)('while the daemon repairs nothing, the remedy of %s cures "%s"', async ([check, fault]) => {
  const { pid } = statusOf(lab(), 'host1')
  process.kill(pid, 'SIGSTOP')
  onTestFinished(async () => {
    process.kill(pid, 'SIGCONT')
    await expectPodsToAnswer()
  })
  await expectCure(check, fault)
})

test.for(['10.244.2.0/24', '10.244.0.0/16'])(
  'the remedy of the status removes a conflicting route to %s',
  async (prefix) => {
    await shell(`ip route replace ${prefix} via 192.168.56.99`)
    const conflict = () => statusOf(lab(), 'host1').conditions?.find(({ message }) => message.includes('192.168.56.99'))
    await expect.poll(conflict, POLL).toBeDefined()
    await follow(conflict())
    await expectState(lab(), 'host1', 'ready', POLL.timeout)
    await expectPodsToAnswer()
  },
)

test('the remedy of docker-opts removes a route that leads its subnet elsewhere', async () => {
  await shell('ip route add 10.244.1.0/24 via 192.168.56.99 metric 9')
  const { directory, subnetFile } = hostFiles('remedies', 'host1')
  const write = () => lab().exec('host1', flannelette('docker-opts', '-d', `${directory}/docker.env`, '-f', subnetFile))
  await follow(printedSteps((await write()).stderr))
  expect(await write()).toMatchObject({ exitCode: 0 })
  await expectPodsToAnswer()
})

test.for([
  ['host2', 'ip link set cni0 down'],
  ['host2', 'sysctl -w net.ipv4.ip_forward=0'],
  ['host2', 'sysctl -w net.ipv4.conf.flannel/1.forwarding=0'],
  ['pod2.1', 'sysctl -w net.ipv4.icmp_echo_ignore_all=1'],
] as const)('the remedy of why cures %s of "%s"', async ([member, fault]) => {
  await shell(fault, member)
  const why = (...flags: string[]) =>
    attempt(flannelette('why', 'pod1.1', 'pod2.1', '--name', 'remedies', ...flags), USER_LIMIT)
  expect((await why()).stdout).toContain(`  flannelette lab shell ${member} --name remedies\n`)
  const { stdout } = await why('--json')
  await follow(JSON.parse(stdout).obstacle, (line) => shell(line, member))
  await expectPodsToAnswer()
})

test('the remedy of bridge-address gives a bridge the subnet of its pods again', () =>
  expectCure('bridge-address', 'ip address flush dev cni0; ip address add 10.244.8.1/24 dev cni0'))

describe('in a lab that loses its bridge', () => {
  const spare = labUnderTest({ name: 'nobridge', hosts: 2, pods: 1 })
  const spareShell = (line: string, member = 'host1') => outputOn(spare(), member, 'sh', '-ec', line)

  test('the remedy of bridge-address removes a bridge of another subnet', async () => {
    await spareShell('ip address flush dev cni0; ip address add 10.244.8.1/24 dev cni0')
    await spareShell('ip address flush dev eth0; ip address add 10.244.8.2/24 dev eth0', 'pod1.1')
    const remedies = await remediesOf('bridge-address', spare())
    expect(remedies.map(commandsOfSteps)).toEqual([['ip link delete cni0']])
    await spareShell('ip link delete pod1.1')
    await follow(remedies[0], spareShell)
    expect(await remediesOf('bridge-address', spare())).toEqual([])
  })
})
