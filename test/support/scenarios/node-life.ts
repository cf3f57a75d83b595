// The life of a node, for any backend: a lab of three hosts carries pings, full-size packets and 16 MiB; host2 restarts;
// host3 changes, is cleaned up, leaves and joins again. The tests build on each other. Pods have IPv4 addresses only.
import { existsSync, rmSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { parsePrefix } from '../../../dataplane/index.ts'
import { podAddress } from '../../../src/config/subnet-addresses.ts'
import { attempt } from '../../../src/host/command.ts'
import { endProcesses } from '../../../src/host/process.ts'
import { LAB_BACKEND_ROWS, type LabBackend } from '../../../src/learn/lab/backends.ts'
import { suggestSubnet } from '../../../src/learn/lab/daemon-process.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { hostFiles, labFiles } from '../../../src/learn/lab/lab-state.ts'
import { DAEMON_GRACE_MS } from '../../../src/learn/lab/lifecycle.ts'
import { buildPodNetwork } from '../../../src/learn/lab/network.ts'
import { type LabOptions, planLab } from '../../../src/learn/lab/plan.ts'
import { ip, linesOf } from '../host/own-namespace.ts'
import { answered, untilAnswered } from '../lab/answered.ts'
import { flannelette } from '../lab/daemon-under-test.ts'
import {
  eventually,
  expectPodsReachEachOther,
  identityOf,
  ipOn,
  labUnderTest,
  outputOn,
  statusOf,
} from '../lab/lab-under-test.ts'
import { SteadyPing } from '../lab/steady-ping.ts'
import { expectTransfer } from '../lab/transfer.ts'

interface NodeLife {
  /** `name` has at most 16 letters and digits. */
  readonly lab: Partial<LabOptions> & { readonly name: string; readonly backend: LabBackend }
  /** The MTU of pods on an underlay of 1500 bytes. */
  readonly mtuBytes: number
  /** True if packets pass while no daemon runs: a restart must then lose none. */
  readonly forwardsWithoutDaemon: boolean
  /** What else must hold for the nodes of the network, given as subnets by host. It is repeated until it passes. */
  readonly expectNodes?: (lab: Lab, subnets: Readonly<Record<string, string>>) => void | Promise<void>
}

/** Longest wait for a change to reach all nodes. */
const LIMIT_MS = 30_000
/** Headers of IPv4 and ICMP. */
const ECHO_HEADER_BYTES = 28
const STAYING = { host1: '10.244.1.0/24', host2: '10.244.2.0/24' }
const FIRST_SUBNET = '10.244.3.0/24'
const OTHER_SUBNET = '10.244.33.0/24'

/** Returns the lab, for tests that the caller adds inside the same `describe`. Call inside a `describe`. */
export function testNodeLife(life: NodeLife): () => Lab {
  const lab = labUnderTest({ hosts: 3, pods: 1, ...life.lab })
  describe('forwarding', () => testForwarding(lab, life))
  describe('a node', () => testChanges(lab, life))
  return lab
}

function testForwarding(lab: () => Lab, life: NodeLife): void {
  test('`lab ping all` and `lab status` succeed', async () => {
    for (const words of [['ping', 'all'], ['status']]) {
      const result = await attempt(flannelette('lab', ...words, '--name', lab().name), { timeoutMs: 60_000 })
      expect(result, result.stdout).toMatchObject({ exitCode: 0, stderr: '' })
    }
    await expectNetwork(lab(), life, FIRST_SUBNET)
  })

  test('packets of the full size pass unfragmented, and larger ones in fragments', async () => {
    expect(lab().hosts.map(({ mtuBytes }) => mtuBytes)).toEqual(Array(3).fill(life.mtuBytes))
    const full = await lab().pingAll({ sizeBytes: life.mtuBytes - ECHO_HEADER_BYTES, dontFragment: true })
    expect(full.map(({ received }) => received)).toEqual(Array(6).fill(1))
    expect(await lab().ping('pod1.1', 'pod3.1', { sizeBytes: 3 * life.mtuBytes })).toMatchObject({ received: 1 })
  })

  test('16 MiB arrive with the same SHA-256', () =>
    expectTransfer(lab().endpoint('pod1.1'), lab().endpoint('pod3.1'), 16))
}

function testChanges(lab: () => Lab, life: NodeLife): void {
  test(`restarts with the same identity${life.forwardsWithoutDaemon ? ', and loses no packet' : ''}`, async () => {
    const before = identityOf(lab(), 'host2')
    const steady = new SteadyPing(lab().namespace('pod1.1'), lab().endpoint('pod2.1').address)
    await steady.nextAnswer()
    await lab().stopAndStart('host2')
    await expectNetwork(lab(), life, FIRST_SUBNET)
    const { lost } = await steady.end()
    if (life.forwardsWithoutDaemon) expect(lost).toEqual([])
    expect(identityOf(lab(), 'host2')).toEqual(before)
  })

  // The address of an instance is the cloud's to choose.
  if (LAB_BACKEND_ROWS[life.lab.backend].cloud === null) {
    test('gets another address, and its peers follow', () =>
      besideOtherPeers(lab(), async () => {
        const old = lab().host('host3').underlayAddress
        const address = old.replace(/\d+$/, '113')
        // Otherwise the kernel deletes the new address, and the routes, together with the old one.
        await outputOn(lab(), 'host3', 'sh', '-c', 'echo 1 >/proc/sys/net/ipv4/conf/eth0/promote_secondaries')
        ipOn(lab(), 'host3', 'address', 'add', `${address}/24`, 'dev', 'eth0')
        ipOn(lab(), 'host3', 'address', 'delete', `${old}/24`, 'dev', 'eth0')
        const known = () => statusOf(lab(), 'host1').peers.map(({ publicIp }) => publicIp)
        await eventually(() => expect(known()).toContain(address), LIMIT_MS)
        await expectNetwork(lab(), life, FIRST_SUBNET)
      }))
  }

  test('gets another subnet, and its peers follow', () =>
    besideOtherPeers(lab(), async () => {
      await stopThirdDaemon(lab())
      removeLease(lab(), FIRST_SUBNET)
      rmSync(`${hostFiles(lab().name, 'host3').stateDirectory}/lease.json`)
      await startThirdNode(lab(), OTHER_SUBNET)
      await expectNetwork(lab(), life, OTHER_SUBNET)
    }))

  test('leaves, and `cleanup` leaves no device, route or process', () =>
    besideOtherPeers(lab(), async () => {
      await stopThirdDaemon(lab())
      await outputOn(lab(), 'host3', ...flannelette('cleanup', '--yes', '--state'))
      const devices = JSON.parse(ipOn(lab(), 'host3', '-json', 'link', 'show')) as { ifname: string }[]
      // The module ipip gives every namespace a tunl0.
      const names = devices.map(({ ifname }) => ifname).filter((name) => name !== 'tunl0')
      expect(names.sort()).toEqual(['cni0', 'eth0', 'lo', 'pod3.1'])
      const routes = linesOf(ipOn(lab(), 'host3', 'route', 'show', 'root', '10.244.0.0/16'))
      expect(routes.filter((route) => !route.includes('dev cni0'))).toEqual([])
      const { subnetFile, stateDirectory } = hostFiles(lab().name, 'host3')
      expect([subnetFile, stateDirectory].filter((path) => existsSync(path))).toEqual([])
      await eventually(() => expect(ip('netns', 'pids', lab().namespace('host3')).trim()).toBe(''))
      removeLease(lab(), OTHER_SUBNET)
      await expectNetwork(lab(), life, null)
      expect(await answered(lab().namespace('pod1.1'), podOf(OTHER_SUBNET), 1, 300)).toBe(0)
    }))

  test('joins, and all pods reach each other', () =>
    besideOtherPeers(lab(), async () => {
      await startThirdNode(lab(), FIRST_SUBNET)
      await expectNetwork(lab(), life, FIRST_SUBNET)
      await expectPodsReachEachOther(lab(), 2)
    }))
}

/** Pings from host1 to host2 while something happens to host3, and checks that none is lost. */
async function besideOtherPeers(lab: Lab, work: () => Promise<void>): Promise<void> {
  const steady = new SteadyPing(lab.namespace('pod1.1'), lab.endpoint('pod2.1').address)
  await steady.nextAnswer()
  await work()
  expect((await steady.end()).lost).toEqual([])
}

/** Waits until the nodes are ready, have each other as peers, and pod1.1 reaches their pods. `null`: host3 has left. */
async function expectNetwork(lab: Lab, { expectNodes }: NodeLife, thirdSubnet: string | null): Promise<void> {
  const subnets: Record<string, string> = thirdSubnet === null ? STAYING : { ...STAYING, host3: thirdSubnet }
  await eventually(async () => {
    for (const [host, own] of Object.entries(subnets)) {
      const { state, lease, peers } = statusOf(lab, host)
      const others = Object.values(subnets).filter((subnet) => subnet !== own)
      const known = peers.map(({ subnet }) => subnet).sort()
      expect({ host, state, own: lease?.subnet, known }).toEqual({ host, state: 'ready', own, known: others.sort() })
    }
    await expectNodes?.(lab, subnets)
  }, LIMIT_MS)
  for (const subnet of Object.values(subnets).slice(1)) {
    await untilAnswered(lab.namespace('pod1.1'), podOf(subnet), LIMIT_MS)
  }
}

function podOf(subnet: string): string {
  return podAddress(parsePrefix(subnet)!, 1)
}

function stopThirdDaemon(lab: Lab): Promise<unknown> {
  return endProcesses([lab.host('host3').daemon!], DAEMON_GRACE_MS)
}

function removeLease(lab: Lab, subnet: string): void {
  rmSync(`${labFiles(lab.name).store}/subnets/${subnet.replace('/', '-')}`)
}

/** Starts the daemon of host3 so that it asks for this subnet, and gives its pod an address there. */
async function startThirdNode(lab: Lab, subnetText: string): Promise<void> {
  const subnet = parsePrefix(subnetText)!
  const plan = planLab(lab.report().options)
  const { namespace, mtuBytes } = lab.host('host3')
  for (const device of ['pod3.1', 'cni0']) ipOn(lab, 'host3', 'link', 'delete', device)
  suggestSubnet(plan, { ...plan.hosts[2]!, subnet })
  await lab.restart('host3')
  const pods = lab.pods.filter(({ host }) => host === 'host3')
  await buildPodNetwork({ hostNamespace: namespace, subnets: [subnet], mtuBytes, pods })
}
