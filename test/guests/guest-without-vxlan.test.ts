// The daemon on a kernel without vxlan: transfers in both directions, also over a network with faults, with the plain driver,
// and over a device without checksum offload. Speeds are printed for information; a guest is slow and proves only function.
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { isKernelAtLeast } from '../../dataplane/io/kernel-release.ts'
import type { BlastResult } from '../../src/bench/load/blast.native.ts'
import { loadProgram } from '../../src/learn/lab/responders.ts'
import { KERNEL_TREE, loadModules } from '../support/guests/guest.ts'
import {
  expectIntact,
  guestHost,
  OUTSIDE_OVERLAY,
  releaseOf,
  STATE,
  startDaemonIn,
  statusIn,
} from '../support/guests/guest-without-vxlan.ts'
import {
  bootedHost,
  describeGuestWithoutVxlan,
  doctorIn,
  filesInGuest,
} from '../support/guests/guest-without-vxlan-tests.ts'
import { GUEST, type LinkedGuest } from '../support/guests/linked-guest.ts'
import { mustRunIn, type Place, type RunningProgram, runIn } from '../support/guests/place.ts'
import { flannelette } from '../support/lab/daemon-under-test.ts'

const MEBIBYTES = 16
/** For tests in which each packet costs a call. */
const FEWER_MEBIBYTES = 4

const SMALL_PACKETS_PORT = 5555
const SMALL_PACKETS_SECONDS = 3
/** Packets per second. A flood from outside would leave an emulated guest no time to forward it. */
const SMALL_PACKETS_RATE = 100
/** Runs a program whose input ends with the process whose ID is the first line of the output. */
const WITH_HELD_INPUT = ['bash', '-c', 'exec 3>&1; { echo $BASHPID >&3; exec sleep 120; } | "$@"', 'held-input']

/** Of 11 500 frames 1 % are hit. */
const LEAST_HITS = 50

const BRIDGE = 'br0'
/** For the start of a program or the next status, which take many seconds in a busy guest. */
const LIMIT_MS = 60_000

const host = guestHost()

describeGuestWithoutVxlan(host, MEBIBYTES)

test('doctor finds no fault of the host or its peer: the userspace dataplane needs no vxlan', async (context) => {
  const { guest } = bootedHost(host, context)
  const run = () => doctorIn(guest, ['--peers', ...filesInGuest(STATE)])
  let { exitCode, report } = await run()
  const problems = () => report.findings.filter(({ severity }) => severity === 'error' || severity === 'warning')
  // The guest cannot load modules, so it also lacks bridges and NAT.
  const lacks = () => problems().filter(({ check }) => check === 'kernel-features')
  const faults = () => problems().filter(({ check }) => check !== 'kernel-features')
  // On a busy machine the daemon may answer too late: then once more.
  if (faults().length > 0) ({ exitCode, report } = await run())
  expect(faults()).toEqual([])
  expect(lacks().map(({ message }) => message.split(':')[0])).toEqual([
    'this kernel has no bridges',
    'this kernel has no veth devices',
    'this kernel has no NAT for IPv4',
  ])
  const messageOf = (check: string) => report.findings.find((finding) => finding.check === check)?.message
  expect(messageOf('vxlan-module')).toBe('the kernel may have no vxlan; the userspace dataplane does not need it')
  expect(messageOf('tun-device')).toBe('/dev/net/tun opens')
  expect(messageOf('overlay-device')).toBe('flannel.1 is up')
  expect(report.peers).toEqual([expect.objectContaining({ refused: false, whole: true, fragmented: true })])
  expect(exitCode).toBe(0)
})

/** netem's arguments, and the receiver's counters that show their effect. */
const FAULTS = [
  ['lost', 'loss 1%', ['TcpExtTCPOFOQueue']],
  ['out of order', 'delay 2ms reorder 1%', ['TcpExtTCPOFOQueue']],
  ['doubled', 'duplicate 1%', ['TcpExtTCPDSACKOldSent', 'TcpExtTCPDSACKOfoSent']],
  ['corrupted', 'corrupt 1%', ['UdpInCsumErrors']],
] as const

/** A second daemon on a host needs another network, device and port. */
const OTHER_CONFIG = `sed 's/10[.]244/10.245/; s/:1}/:7,"Port":8473}/'`

describe('a transfer with the right SHA-256 in both directions', () => {
  test.for(FAULTS)('although 1 %% of what the guest sends and gets is %s', async ([, netem, evidence], context) => {
    const { guest, overlay } = bootedHost(host, context)
    const before = await hits(guest, evidence)
    await withNetem(guest, netem)
    const out = await expectIntact(guest, guest.outside, OUTSIDE_OVERLAY, MEBIBYTES)
    const back = await expectIntact(guest.outside, guest, overlay, MEBIBYTES)
    const seen = (await hits(guest, evidence)).map((count, side) => count - before[side]!)
    console.log(`${netem}: ${out.toFixed(1)} MiB/s out, ${back.toFixed(1)} MiB/s in; ${evidence.join(' + ')}: ${seen}`)
    expect(seen[0]! + seen[1]!).toBeGreaterThan(LEAST_HITS)
  })
})

/**
 * In both directions, until the end of the test. Received packets are redirected through a device with a queue, without
 * merging by the kernel, so that a fault does not hit a whole GRO batch.
 */
async function withNetem(guest: LinkedGuest, faults: string): Promise<void> {
  await loadModules(guest, 'sch_netem', 'ifb', 'sch_ingress', 'cls_matchall', 'act_mirred')
  const netem = `root netem ${faults}`
  await runAll(guest, [
    `tc qdisc replace dev eth0 ${netem}`,
    'ethtool -K eth0 gro off',
    'ip link add in0 type ifb',
    'ip link set in0 up',
    `tc qdisc add dev in0 ${netem}`,
    'tc qdisc add dev eth0 ingress',
    'tc filter add dev eth0 ingress matchall action mirred egress redirect dev in0',
  ])
  onTestFinished(() =>
    runAll(guest, [
      'tc qdisc delete dev eth0 root',
      'tc qdisc delete dev eth0 ingress',
      'ip link delete in0',
      'ethtool -K eth0 gro on',
    ]),
  )
}

async function runAll(guest: LinkedGuest, commands: readonly string[]): Promise<void> {
  for (const command of commands) await mustRunIn(guest, command.split(' '))
}

/** Sums of the nstat(8) counters outside and in the guest. */
function hits(guest: LinkedGuest, names: readonly string[]): Promise<number[]> {
  const sum = (shown: string) =>
    [...shown.matchAll(/^\w+ +(\d+)/gm)].reduce((total, [, value]) => total + Number(value), 0)
  return Promise.all(
    [guest.outside, guest].map(async (place) => sum(await mustRunIn(place, ['nstat', '-asz', ...names]))),
  )
}

describe('without vxlan and without a userspace daemon', () => {
  /** Runs a command while the guest has a directory of modules that contains all of them except vxlan. */
  async function withModulesButVxlan(guest: LinkedGuest, argv: readonly string[]): Promise<readonly string[]> {
    await loadModules(guest, 'overlay')
    const script = `from=${KERNEL_TREE}/lib/modules/$(uname -r); to=/run/shown/modules/$(uname -r); mkdir -p $to
      cp $from/modules.builtin $to; grep -v /vxlan.ko $from/modules.dep >$to/modules.dep
      mount -t overlay -o lowerdir=/run/shown:/usr/lib overlay /usr/lib && exec "$@"`
    return ['unshare', '--mount', 'bash', '-c', script, 'shown', ...argv]
  }

  test('doctor explains "operation not supported", with the remedy', async (context) => {
    const { guest } = bootedHost(host, context)
    const unreadable = await doctorIn(guest, filesInGuest('/run/nowhere'))
    const findingIn = ({ report }: typeof unreadable) => report.findings.find(({ check }) => check === 'vxlan-module')
    expect(findingIn(unreadable)).toMatchObject({
      severity: 'note',
      message: expect.stringMatching(
        /cannot be read here.*it has none if .*"operation not supported".*userspace dataplane/,
      ),
    })
    const absent = await doctorIn(guest, filesInGuest('/run/nowhere'), (argv) => withModulesButVxlan(guest, argv))
    expect(findingIn(absent)).toMatchObject({
      severity: 'note',
      message: `kernel ${await releaseOf(guest)} has no vxlan module: "ip link add … type vxlan" says "operation not supported" or "unknown device type"`,
      remedy: expect.stringContaining('--dataplane userspace'),
    })
  })

  test('the kernel dataplane is refused with the remedy, and leaves nothing', async (context) => {
    const { guest } = bootedHost(host, context)
    const files = ['--store', 'file:/run/other', '--state-dir', '/run/other-state', '--subnet-file', '/run/other.env']
    await mustRunIn(guest, ['bash', '-c', `mkdir /run/other && ${OTHER_CONFIG} /run/store/config >/run/other/config`])
    const command = flannelette('run', '--iface', 'eth0', '--dataplane', 'kernel', ...files)
    const { exitCode, stderr } = await runIn(guest, command)
    expect(JSON.parse(stderr.trim().split('\n').at(-1)!)).toMatchObject({
      level: 'fatal',
      msg: 'this kernel has no vxlan device',
      steps: [
        { command: 'modprobe vxlan' },
        { text: expect.stringContaining('at every boot') },
        { text: expect.stringContaining('--dataplane userspace') },
      ],
    })
    expect(exitCode).toBe(1)
    expect(await mustRunIn(guest, ['ls', '/run/other/subnets'])).toBe('')
  })
})

describe('with another daemon on the same device', () => {
  test('the plain driver forwards transfers too, and neither driver loses a small datagram', async (context) => {
    const { guest, daemon, overlay } = bootedHost(host, context)
    await expectSmallPacketsBothWays(guest, overlay)
    await end(daemon)
    const plainDaemon = await startDaemonIn(guest, 'eth0', ['--driver', 'plain'])
    onTestFinished(() => end(plainDaemon))
    expect(await statusIn(guest)).toMatchObject({ driver: 'plain', features: { 'udp-gso': { on: false } } })
    await expectIntact(guest, guest.outside, OUTSIDE_OVERLAY, FEWER_MEBIBYTES)
    await expectIntact(guest.outside, guest, overlay, FEWER_MEBIBYTES)
    await expectSmallPacketsBothWays(guest, overlay)
  })

  test('an underlay without checksum offload loses no packet: sends that old kernels refuse are repeated', async (context) => {
    const { guest, daemon } = bootedHost(host, context)
    await end(daemon)
    await disableChecksumOffload(guest)
    await startDaemonIn(guest, BRIDGE)
    const speed = await expectIntact(guest, guest.outside, OUTSIDE_OVERLAY, FEWER_MEBIBYTES)
    console.log(`without checksum offload: ${speed.toFixed(1)} MiB/s out`)
    const moved = async () => (await countersIn(guest))['outbound.bytes.passed']! > FEWER_MEBIBYTES * 2 ** 20
    await vi.waitUntil(moved, { timeout: LIMIT_MS, interval: 200 })
    expect((await countersIn(guest))['outbound.dropped.tx-error']).toBe(0)
    // Since 6.11 the kernel computes the checksums of such sends instead of refusing them.
    const isOn = isKernelAtLeast(await releaseOf(guest), [6, 11, 0])
    expect((await statusIn(guest))?.features['udp-gso']).toMatchObject({ on: isOn })
  })
})

async function expectSmallPacketsBothWays(guest: LinkedGuest, overlay: string): Promise<void> {
  const sent = SMALL_PACKETS_SECONDS * SMALL_PACKETS_RATE
  expect(await smallPackets(guest, guest.outside, OUTSIDE_OVERLAY)).toBe(sent)
  expect(await smallPackets(guest.outside, guest, overlay)).toBe(sent)
}

/** Sends datagrams of 64 bytes, and returns how many arrive. */
async function smallPackets(from: Place, to: Place, address: string): Promise<number> {
  const blast = [process.execPath, ...loadProgram('blast')]
  const port = String(SMALL_PACKETS_PORT)
  // The receiver counts until its input ends, however long the sender takes to start.
  const receiver = to.start([...WITH_HELD_INPUT, ...blast, 'receive', address, port])
  const isReady = () => receiver.output.stderr !== '' && receiver.output.stdout !== ''
  await vi.waitUntil(isReady, { timeout: LIMIT_MS, interval: 20 })
  await mustRunIn(from, [
    ...blast,
    'send',
    address,
    port,
    '64',
    String(SMALL_PACKETS_SECONDS),
    String(SMALL_PACKETS_RATE),
  ])
  // The round trip gives the last datagrams time to leave the daemon's queues.
  await mustRunIn(from, ['ping', '-c', '1', '-w', '60', address])
  await mustRunIn(to, ['bash', '-c', `kill ${Number(receiver.output.stdout)}`])
  const { stdout, stderr } = await receiver.ended
  expect(stderr).toBe('ready\n')
  return (JSON.parse(stdout.split('\n')[1]!) as BlastResult).packets
}

async function end(daemon: RunningProgram): Promise<void> {
  daemon.kill()
  await daemon.ended
}

const countersIn = async (guest: LinkedGuest) => (await statusIn(guest))?.counters ?? {}

/** Moves the underlay to a bridge above `eth0`, and disables the bridge's checksum offload. */
async function disableChecksumOffload(guest: LinkedGuest): Promise<void> {
  await loadModules(guest, 'bridge')
  await runAll(guest, [
    `ip link add ${BRIDGE} type bridge`,
    `ip address delete ${GUEST}/24 dev eth0`,
    `ip link set eth0 master ${BRIDGE}`,
    `ip address add ${GUEST}/24 dev ${BRIDGE}`,
    `ip link set ${BRIDGE} up`,
    `ethtool -K ${BRIDGE} tx off`,
  ])
}
