// ipip against the kernel's own device, in a guest. Outside runs our engine; in the guest first a daemon without the module,
// then flannel's device made by hand, then a daemon that adopts this device. The tests build on each other.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import * as ipv4 from '../../dataplane/wire/ipv4.ts'
import { runSteps } from '../support/commands/remedy-steps.ts'
import { guestObstacle, loadModules } from '../support/guests/guest.ts'
import { expectIntact, STATE, startDaemonIn, statusIn } from '../support/guests/guest-without-vxlan.ts'
import { doctorIn, filesInGuest } from '../support/guests/guest-without-vxlan-tests.ts'
import {
  bootLinkedGuest,
  GUEST,
  type LinkEnd,
  type LinkedGuest,
  OUTSIDE,
  UNDERLAY_DEVICE,
} from '../support/guests/linked-guest.ts'
import { mustRunIn, type RunningProgram, runIn } from '../support/guests/place.ts'
import { Capture } from '../support/lab/capture.ts'
import { flannelette } from '../support/lab/daemon-under-test.ts'

/** A node takes the first subnet that is free. */
const CONFIG = { Network: '10.244.0.0/16', SubnetMin: '10.244.1.0', SubnetMax: '10.244.2.0', Backend: { Type: 'ipip' } }
const OUTSIDE_OVERLAY = '10.244.1.0'
const GUEST_OVERLAY = '10.244.2.0'
const ETHERNET_BYTES = 14
const leaseOf = (address: string) => `{"PublicIP":"${address}","PublicIPv6":null,"BackendType":"ipip"}`

const obstacle = guestObstacle()
let guest: LinkedGuest
let directory: string
let outside: RunningProgram
let daemon: RunningProgram

const shell = (script: string, ...args: string[]) => mustRunIn(guest, ['bash', '-ec', script, 'script', ...args])

async function stop(program: RunningProgram): Promise<void> {
  const { pid } = (await statusIn(guest))!
  await mustRunIn(guest, ['kill', String(pid)])
  await program.ended
}

/** Repeated, because a busy guest answers late. */
async function expectFullSizePings(): Promise<void> {
  for (const [from, to] of [[guest, OUTSIDE_OVERLAY] as const, [guest.outside, GUEST_OVERLAY] as const]) {
    const ping = async () =>
      (await runIn(from, ['ping', '-nqc', '2', '-i', '0.2', '-M', 'do', '-s', '1452', to])).stdout
    await expect.poll(ping, { timeout: 60_000 }).toContain(' 0% packet loss')
  }
}

async function kindOfDevice(): Promise<string> {
  return JSON.parse(await shell('ip -json -details link show flannel.ipip'))[0].linkinfo.info_kind
}

beforeAll(async () => {
  if (obstacle !== null) return
  guest = await bootLinkedGuest()
  directory = mkdtempSync(join(tmpdir(), 'flannelette-ipip-'))
  mkdirSync(`${directory}/store/subnets`, { recursive: true })
  writeFileSync(`${directory}/store/config`, JSON.stringify(CONFIG))
  writeFileSync(`${directory}/store/subnets/${GUEST_OVERLAY}-24`, leaseOf(GUEST))
  const files = [`--state-dir=${directory}/state`, `--subnet-file=${directory}/subnet.env`]
  const flags = [`--store=file:${directory}/store`, `--iface=${UNDERLAY_DEVICE}`, '--dataplane=userspace', ...files]
  outside = guest.outside.start(flannelette('run', ...flags))
  const store = `mkdir -p /run/store/subnets; cd /run/store; printf %s "$1" >config; printf %s "$2" >subnets/$3-24`
  await shell(store, JSON.stringify(CONFIG), leaseOf(OUTSIDE), OUTSIDE_OVERLAY)
}, 240_000)

afterAll(async () => {
  if (obstacle !== null) return
  outside?.kill()
  await outside?.ended
  await guest?.stop()
  rmSync(directory, { recursive: true, force: true })
})

beforeEach((context) => {
  if (obstacle !== null) context.skip(obstacle)
})

test('without the module a daemon uses raw sockets, and its next start with the module replaces the TUN', async () => {
  daemon = await startDaemonIn(guest, 'eth0')
  const why = 'auto: this kernel has no ipip devices'
  expect(await statusIn(guest)).toMatchObject({ dataplane: 'userspace', dataplaneWhy: why })
  await expectFullSizePings()
  await loadModules(guest, 'ipip')
  await expectFullSizePings()
  await shell('ip link set tunl0 up')
  const { findings } = (await doctorIn(guest, filesInGuest(STATE))).report
  expect(findings.find(({ check }) => check === 'ipip-devices')).toMatchObject({ severity: 'error' })
  expect(findings.map(({ message }) => message).join('\n')).toContain('the module tunnel4 is loaded')
  await runSteps(
    findings.find(({ check }) => check === 'ipip-devices'),
    shell,
  )
  const cured = (await doctorIn(guest, filesInGuest(STATE))).report
  expect(cured.findings.find(({ check }) => check === 'ipip-devices')).toMatchObject({ severity: 'ok' })
  await shell('ip link set tunl0 up')
  await stop(daemon)
  daemon = await startDaemonIn(guest, 'eth0', ['--on-exit', 'remove'])
  expect([(await statusIn(guest))?.dataplane, await kindOfDevice()]).toEqual(['kernel', 'ipip'])
  await expectFullSizePings()
  await stop(daemon)
  await shell('ip link set tunl0 down')
  expect((await runIn(guest, ['ip', 'link', 'show', 'flannel.ipip'])).stderr).toContain('does not exist')
})

test("our engine and flannel's device exchange 20 MiB in each direction", async () => {
  await loadModules(guest, 'ipip')
  await shell(`ip link add flannel.ipip mtu 1480 type ipip local ${GUEST} nopmtudisc ttl inherit
    ip address add ${GUEST_OVERLAY}/32 dev flannel.ipip; ip link set flannel.ipip up
    ip route add ${OUTSIDE_OVERLAY}/24 via ${OUTSIDE} dev flannel.ipip onlink`)
  await expectFullSizePings()
  await expectIntact(guest, guest.outside, OUTSIDE_OVERLAY, 20)
  await expectIntact(guest.outside, guest, GUEST_OVERLAY, 20)
})

/** Flags of ping: DF or not, TTLs, every ECN mark, a DSCP, the full size, and fragments. */
const PINGS = [
  '-M do',
  '-M dont',
  '-M do -t 1',
  '-M dont -t 255',
  '-Q 1',
  '-Q 2',
  '-Q 3',
  '-Q 0xb8',
  '-M do -s 1452',
  '-M dont -s 2000',
]
const PACKETS = PINGS.length + 1

/** The outer headers of the echo requests from a place, without addresses, identification and checksum. */
async function outerHeaders(from: LinkEnd, to: string) {
  const isRequest = 'ip[40] = 8 or ip[26:2] & 0x1fff != 0'
  const filter = `ip proto 4 and src host ${from.address} and (${isRequest})`
  const capture = await Capture.start({
    namespace: guest.namespace,
    device: UNDERLAY_DEVICE,
    direction: 'inout',
    filter,
  })
  await mustRunIn(from, ['bash', '-ec', PINGS.map((flags) => `ping -nqc1 -W20 ${flags} ${to}`).join('\n')])
  return (await capture.stop(PACKETS)).map((frame) => {
    const header = ipv4.parse(frame, ETHERNET_BYTES, frame.length)
    if (typeof header === 'string') throw new Error(header)
    const { source, destination, identification, checksum, ...compared } = header
    return compared
  })
}

test("the outer headers of our engine equal the kernel's", async () => {
  expect(await kindOfDevice()).toBe('ipip')
  const ofKernel = await outerHeaders(guest, OUTSIDE_OVERLAY)
  expect(ofKernel).toHaveLength(PACKETS)
  expect(new Set(ofKernel.map(({ ttl }) => ttl))).toEqual(new Set([1, 64, 255]))
  expect(await outerHeaders(guest.outside, GUEST_OVERLAY)).toEqual(ofKernel)
})

test("a daemon adopts flannel's device and route, and the tools follow it", async () => {
  const index = await shell('cat /sys/class/net/flannel.ipip/ifindex')
  daemon = await startDaemonIn(guest, 'eth0')
  expect(await statusIn(guest)).toMatchObject({
    dataplane: 'kernel',
    dataplaneWhy: 'auto: this kernel has ipip devices',
  })
  expect(await shell('cat /sys/class/net/flannel.ipip/ifindex')).toBe(index)
  const route = `${OUTSIDE_OVERLAY}/24 via ${OUTSIDE} proto 142 onlink`
  expect((await shell('ip route show dev flannel.ipip')).trim()).toBe(route)
  const { findings } = (await doctorIn(guest, filesInGuest(STATE))).report
  const aboutTunnel = findings.filter(({ check }) => /ipip|raw|overlay-device|mtu|route|large-packets/.test(check))
  expect(aboutTunnel.filter(({ severity }) => severity !== 'ok')).toEqual([])
  const why = await runIn(guest, flannelette('why', GUEST_OVERLAY, OUTSIDE_OVERLAY, '--state-dir', STATE))
  expect(why.stdout).toContain(`flannel.ipip sends the packet to the next hop of its route, ${OUTSIDE}`)
  expect(why.stdout).toContain(`flannel.ipip accepts packets to ${GUEST}`)
})

test('the daemon restores a deleted device, and follows a new address with it', async () => {
  await shell('ip link delete flannel.ipip')
  await expectFullSizePings()
  const lease = () => shell(`cat /run/store/subnets/${GUEST_OVERLAY}-24`)
  const move = async (from: string, to: string) => {
    await shell(`ip address add ${to}/24 dev eth0; ip address delete ${from}/24 dev eth0`)
    await expect.poll(lease, { timeout: 60_000 }).toContain(`"PublicIP":"${to}"`)
  }
  const local = () => shell('ip -details link show flannel.ipip; ip route show dev flannel.ipip')
  await shell('echo 1 >/proc/sys/net/ipv4/conf/eth0/promote_secondaries')
  await move(GUEST, '192.0.2.9')
  await expect
    .poll(local, { timeout: 60_000 })
    .toMatch(/mtu 1480 .* local 192\.0\.2\.9 ttl inherit nopmtudisc.* onlink/s)
  await move('192.0.2.9', GUEST)
  await expectFullSizePings()
})

test('the device forwards without a daemon; DirectRouting replaces its route', async () => {
  await stop(daemon)
  await expectFullSizePings()
  await shell(
    'printf %s "$1" >/run/store/config',
    JSON.stringify({ ...CONFIG, Backend: { Type: 'ipip', DirectRouting: true } }),
  )
  daemon = await startDaemonIn(guest, 'eth0')
  const route = () => shell(`ip route show ${OUTSIDE_OVERLAY}/24`)
  await expect.poll(route, { timeout: 30_000 }).toContain(`via ${OUTSIDE} dev eth0 proto 142`)
  await stop(daemon)
  await shell('printf %s "$1" >/run/store/config', JSON.stringify(CONFIG))
})

test('--dataplane userspace replaces the device by a TUN, and cleanup removes that', async () => {
  daemon = await startDaemonIn(guest, 'eth0', ['--dataplane', 'userspace'])
  expect(await kindOfDevice()).toBe('tun')
  await expectFullSizePings()
  await stop(daemon)
  await mustRunIn(guest, flannelette('cleanup', '--yes', ...filesInGuest(STATE)))
  expect(await shell('ip -brief link show; ip route show')).not.toMatch(/flannel|10\.244/)
})
