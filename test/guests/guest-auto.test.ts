// `--dataplane auto` on a kernel without vxlan, and on the same kernel after the module was loaded.

import { expect, test } from 'vitest'
import { runSteps } from '../support/commands/remedy-steps.ts'
import { KERNEL_TREE } from '../support/guests/guest.ts'
import { guestHost, OUTSIDE_OVERLAY, STATE, startDaemonIn, statusIn } from '../support/guests/guest-without-vxlan.ts'
import { bootedHost, doctorIn, filesInGuest } from '../support/guests/guest-without-vxlan-tests.ts'
import type { LinkedGuest } from '../support/guests/linked-guest.ts'
import { mustRunIn, type Place, runIn } from '../support/guests/place.ts'
import { flannelette } from '../support/lab/daemon-under-test.ts'

const AUTO = ['--dataplane', 'auto']
const host = guestHost('file', AUTO)

/** Pings that are all answered; repeated, because ping(8) with a count does not wait for late answers. */
async function expectReached(from: Place, address: string): Promise<void> {
  const ping = () => mustRunIn(from, ['ping', '-n', '-q', '-c', '3', '-i', '0.5', '-W', '5', address])
  await expect.poll(ping, { timeout: 30_000 }).toContain(' 0% packet loss')
}

const kindOf = async (guest: LinkedGuest) => {
  const links = await mustRunIn(guest, ['ip', '-json', '-details', 'link', 'show', 'flannel.1'])
  return (JSON.parse(links) as [{ linkinfo: { info_kind: string } }])[0].linkinfo.info_kind
}
const dataplaneFinding = async (guest: LinkedGuest) => {
  const { report } = await doctorIn(guest, filesInGuest(STATE))
  return report.findings.find(({ check }) => check === 'dataplane')
}

/** Runs the remedy of a second daemon, which demands the kernel dataplane. The guest has its modules in an unusual folder. */
async function loadModuleAsAdvised(guest: LinkedGuest): Promise<void> {
  const config = JSON.stringify({ Network: '10.99.0.0/16', Backend: { Type: 'vxlan', VNI: 2, Port: 9472 } })
  await mustRunIn(guest, ['sh', '-c', `mkdir /run/other && echo '${config}' >/run/other/config`])
  const files = ['--store=file:/run/other', '--state-dir=/run/other-state', '--subnet-file=/run/other.env']
  const { stderr } = await runIn(guest, flannelette('run', '--iface=eth0', '--dataplane=kernel', ...files))
  const failure = JSON.parse(stderr.trim().split('\n').at(-1)!)
  await runSteps(failure, (line) => mustRunIn(guest, ['env', `MODPROBE_OPTIONS=-d ${KERNEL_TREE}`, 'sh', '-c', line]))
}

test('without the module the userspace dataplane is chosen, and log, status and doctor give the reason', async (context) => {
  const { guest, daemon } = bootedHost(host, context)
  expect(await statusIn(guest)).toMatchObject({
    dataplane: 'userspace',
    dataplaneWhy: 'auto: this kernel has no vxlan devices',
  })
  expect(daemon.output.stderr).toContain('userspace dataplane, chosen by auto: this kernel has no vxlan devices')
  expect(await dataplaneFinding(guest)).toMatchObject({
    severity: 'ok',
    message: 'userspace dataplane (auto: this kernel has no vxlan devices)',
  })
  expect(await kindOf(guest)).toBe('tun')
  await expectReached(guest, OUTSIDE_OVERLAY)
})

test('with the module the kernel is chosen at the next start, and the node remains the same', async (context) => {
  const { guest, daemon, overlay } = bootedHost(host, context)
  const before = await statusIn(guest)
  await loadModuleAsAdvised(guest)
  expect(await dataplaneFinding(guest)).toMatchObject({ message: expect.stringContaining('meanwhile the kernel can') })
  daemon.kill()
  await daemon.ended
  const next = await startDaemonIn(guest, 'eth0', AUTO)
  const status = await statusIn(guest)
  expect(status).toMatchObject({ dataplane: 'kernel', dataplaneWhy: 'auto: this kernel has vxlan devices' })
  expect([status?.node, status?.lease?.subnet]).toEqual([before?.node, before?.lease?.subnet])
  expect(next.output.stderr).toContain('kernel dataplane, chosen by auto: this kernel has vxlan devices')
  expect(await kindOf(guest)).toBe('vxlan')
  await expectReached(guest, OUTSIDE_OVERLAY)
  await expectReached(guest.outside, overlay)
})
