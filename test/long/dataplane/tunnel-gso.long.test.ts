// `--tunnel-gso` on the real kernel: its frames against those of a kernel VTEP, hosts that do not forward from the TAP, and
// the life of the TAP.
import { release } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { beforeEach, describe, expect, test } from 'vitest'
import { isKernelAtLeast } from '../../../dataplane/internal.ts'
import * as tcp from '../../../dataplane/wire/tcp.ts'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { run } from '../../../src/host/command.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { countingBytes, fromTun, superFromTun, type TcpOptions, tcpPacket } from '../../support/engine/packets.ts'
import { packetsOf } from '../../support/engine/resplit.ts'
import { ip } from '../../support/host/own-namespace.ts'
import { Capture } from '../../support/lab/capture.ts'
import {
  flannelette,
  networkStateOf,
  readyDaemon,
  runDaemons,
  startDaemon,
  twoHosts,
} from '../../support/lab/daemon-under-test.ts'
import { LabRouter } from '../../support/lab/lab-router.ts'
import {
  counter,
  countersOf,
  eventually,
  expectCleanCounters,
  ipOn,
  labUnderTest,
  NO_KEEPALIVES,
  outputOn,
  statusOf,
} from '../../support/lab/lab-under-test.ts'
import { expectTransfer, startTransfer } from '../../support/lab/transfer.ts'
import { ROOT } from '../../support/rules/source-tree.ts'
import { replace } from '../../support/scenarios/takeover.ts'
import { withoutFreeFields } from '../../support/wire/free-fields.ts'
import { dissect } from '../../support/wire/tshark.ts'

const SENT = 'outbound.super-packets.tunnel-gso'
const REFUSED = 'outbound.super-packets.refused'
const LAB = {
  hosts: 2,
  pods: 1,
  ipv6: true,
  underlay: 'wire',
  daemonArguments: ['--tunnel-gso', NO_KEEPALIVES],
} as const

/** Writes reads of a TUN, given as lines of base64, into a new TUN: the host forwards them as those of a pod, by its name. */
const INJECT = `
  const { fd } = (await (await import('${ROOT}/dist/dataplane/linux.js')).openOverlayDevice('cni9', 1))[0]
  const { execSync } = await import('node:child_process')
  const { readFileSync, writeSync } = await import('node:fs')
  execSync('sysctl net.ipv4.conf.cni9.rp_filter=2; ip address add 127.0.0.2/32 dev cni9; ip link set cni9 up')
  for (const line of readFileSync(0, 'utf8').split('\\n')) writeSync(fd, Buffer.from(line, 'base64'))`

/** Payload bytes of the whole and of a segment, and header fields. */
const SHAPES: readonly (readonly [number, number, TcpOptions])[] = [
  [64_000, 1390, {}],
  [2001, 1000, { tos: 0xb9 }],
  [3000, 777, { tos: 2, tcpOptions: new Uint8Array(12).fill(1) }],
  [2000, 1000, { tos: 3, flags: tcp.FLAG_ACK | tcp.FLAG_PSH | tcp.FLAG_FIN }],
]

beforeEach((context) => {
  if (!isKernelAtLeast(release(), [6, 17, 0]))
    context.skip(`not applicable: tunnel GSO needs Linux 6.17, this is ${release()}`)
})

/** The frames that leave host1 for one flow in which single packets and super-packets alternate. */
async function framesOf(lab: Lab, family: IpFamily): Promise<Uint8Array[]> {
  const flow = { source: lab.endpoint('pod1.1', family).address, destination: lab.endpoint('pod2.1', family).address }
  const reads = SHAPES.flatMap(([bytes, gsoSize, options]) => [
    fromTun(tcpPacket(flow)),
    superFromTun(tcpPacket({ ...flow, ...options, payload: countingBytes(bytes), checksum: 'partial' }), gsoSize),
  ])
  expect(await lab.ping('pod1.1', 'pod2.1', { family })).toMatchObject({ received: 1 })
  const namespace = lab.namespace('host1')
  const capture = await Capture.start({ namespace, direction: 'out', filter: 'udp dst port 8472' })
  const input = reads.map((read) => Buffer.from(read).toString('base64')).join('\n')
  await run([process.execPath, '--input-type=module', '-e', INJECT], { namespace, input })
  return capture.stop(reads.flatMap(packetsOf).length)
}

describe('frames', () => {
  // With a fixed hash each flow has one port, which the TAP and the socket must both use.
  const daemonArguments = [...LAB.daemonArguments, '--source-ports=16']
  const lab = labUnderTest({ ...LAB, daemonArguments, name: 'gsobytes', kernel: ['host2'] })

  test('are those of a kernel VTEP, also when the TAP refuses them', { tags: ['tshark'] }, async () => {
    const bothFamilies = async () => [...(await framesOf(lab(), 'ipv4')), ...(await framesOf(lab(), 'ipv6'))]
    let whole: Uint8Array[] = []
    // After a change of the firewall, such as the daemon's own at its start, the socket sends until the next check.
    await eventually(async () => {
      const before = counter(lab(), 'host1', SENT)
      whole = await bothFamilies()
      await eventually(() => expect(counter(lab(), 'host1', SENT) - before).toBe(2 * SHAPES.length), 3000)
    }, 60_000)
    const fields = dissect(whole, ['udp.checksum.status', 'ip.checksum.status', 'udp.srcport'])
    const outer = (name: string) => [...new Set(fields.map((frame) => frame.get(name)?.[0]))]
    expect([outer('udp.checksum.status'), outer('ip.checksum.status')]).toEqual([['1'], ['1']])
    expect(outer('udp.srcport').length).toBeLessThanOrEqual(2) // one for each flow

    let refused: Uint8Array[] = []
    // A check of the daemon may set the TAP up again before the first packet.
    await eventually(async () => {
      ipOn(lab(), 'host1', 'link', 'set', 'flannel-gso0', 'down')
      refused = await bothFamilies()
      await eventually(() => expect(counter(lab(), 'host1', REFUSED)).toBeGreaterThan(0), 3000)
    }, 60_000)
    await eventually(() => expectCleanCounters(countersOf(lab(), 'host1')))

    await lab().setDataplane('host1', 'kernel')
    const ofKernel = (await bothFamilies()).map(withoutFreeFields)
    expect(whole.map(withoutFreeFields)).toEqual(ofKernel)
    expect(refused.map(withoutFreeFields)).toEqual(ofKernel)
  })
})

describe('a host with two workers and a strict reverse-path filter', () => {
  const lab = labUnderTest({ ...LAB, name: 'gsohost', daemonArguments: ['--tunnel-gso', '--workers=2'] })
  const shell = (line: string) => outputOn(lab(), 'host1', 'sh', '-ec', line)
  const transfer = () => expectTransfer(lab().endpoint('pod1.1'), lab().endpoint('pod2.1'), 2)
  const whileSending = (check: () => void) => eventually(() => transfer().then(check), 60_000)
  const unused = () => statusOf(lab(), 'host1').conditions?.find(({ code }) => code === 'feature-unused')?.message
  const expectUsed = () => {
    const before = counter(lab(), 'host1', SENT)
    return whileSending(() => {
      expect(counter(lab(), 'host1', SENT)).toBeGreaterThan(before)
      expect(unused()).toBeUndefined()
    })
  }

  test('creates a deleted TAP again', async () => {
    await shell('sysctl net.ipv4.conf.all.rp_filter=1; ip link delete flannel-gso0')
    await expectUsed()
  })

  test('has its frames fragmented by a router with a smaller MTU', async () => {
    const router = await LabRouter.between(lab())
    router.setMtu(1300)
    await expectUsed()
    expect(await router.fragmented()).toBeGreaterThan(0)
    router.setMtu(1500)
  })

  test('uses the socket when the firewall starts to drop forwarded packets, until the remedy is run', async () => {
    await shell('iptables -P FORWARD DROP')
    await whileSending(() => expect(unused()).toMatch(/^tunnel-gso is not used: .*FORWARD/))
    await shell(unused()!.split('accept them: ')[1]!)
    await expectUsed()
  })

  test('loses no super-packet to a rule that an idle host got a second earlier', async () => {
    await pause(12_000) // the checks after the last traffic are over
    const rule = 'iifname "flannel-gso*" counter drop'
    await shell(`nft 'add table ip late; add chain ip late f { type filter hook forward priority 0; ${rule}; }'`)
    await pause(3000)
    await transfer()
    expect(await shell('nft list table ip late; nft delete table ip late')).toContain('counter packets 0 ')
    await expectUsed()
  })

  test('uses the socket when a policy rule takes forwarded packets', async () => {
    await shell('ip rule add iif flannel-gso0 blackhole')
    await whileSending(() => expect(unused()).toContain('unlike a packet of this host'))
  })
})

test('an interface on which the socket is faster does not use the TAP', async () => {
  const [host] = twoHosts()
  await run(['ethtool', '-K', 'eth0', 'tx', 'on', 'tx-udp_tnl-csum-segmentation', 'off'], host)
  const { status } = await readyDaemon(host, 0, ['--tunnel-gso'])
  expect(status?.conditions).toMatchObject([{ code: 'feature-unused', subject: 'tunnel-gso' }])
})

test('a transfer survives a takeover, and no TAP survives its daemon', async () => {
  const [host, peer] = twoHosts()
  const before = networkStateOf(host)
  const taps = () => ip('-n', host.namespace, 'link', 'show').match(/flannel-gso\d+/g) ?? []
  const [first, other] = await runDaemons([host, peer], ['--tunnel-gso'])
  const receiver = { ...peer, address: other!.overlayAddress }
  const transfer = await startTransfer(host, receiver, { mebibytes: 64, seconds: 3, held: true })
  await transfer.begun
  const second = await replace(first!, startDaemon(host, ['--tunnel-gso', '--take-over']))
  await transfer.finish()
  await eventually(async () => {
    await expectTransfer(host, receiver, 2)
    expect(second.status?.counters[SENT]).toBeGreaterThan(0)
  }, 60_000)
  expect([...first!.warnings, ...second.warnings]).toEqual([])
  expect(taps()).toEqual(['flannel-gso1'])

  await second.end('SIGKILL')
  await expect.poll(taps).toEqual([])
  await run(flannelette('cleanup', '--yes', '--state-dir', host.stateDirectory, '--subnet-file', host.subnetFile), host)
  expect(networkStateOf(host)).toEqual(before)
})
