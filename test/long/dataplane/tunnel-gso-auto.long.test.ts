// Tunnel GSO without a flag, on the real kernel: used under bulk traffic, and only where the TAP behaves as the socket.
import { release } from 'node:os'
import { beforeEach, describe, expect, test } from 'vitest'
import { isKernelAtLeast } from '../../../dataplane/internal.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import {
  counter,
  eventually,
  ipOn,
  labUnderTest,
  outputOn,
  statusOf,
  warningsOf,
} from '../../support/lab/lab-under-test.ts'
import { expectTransfer } from '../../support/lab/transfer.ts'

const SENT = 'outbound.super-packets.tunnel-gso'

beforeEach((context) => {
  if (!isKernelAtLeast(release(), [6, 17, 0]))
    context.skip(`not applicable: tunnel GSO needs Linux 6.17, this is ${release()}`)
})

const hasTap = (lab: Lab) => ipOn(lab, 'host1', 'link', 'show').includes('flannel-gso')
const featureOf = (lab: Lab) => statusOf(lab, 'host1').features['tunnel-gso']

function whileBulk(lab: Lab, check: () => void): Promise<void> {
  return eventually(async () => {
    await lab.iperf('pod1.1', 'pod2.1', { seconds: 1 })
    check()
  }, 60_000)
}

/** With small super-packets a stream counts as bulk traffic on a busy machine too. */
async function limitSuperPackets(lab: Lab): Promise<void> {
  await outputOn(lab, 'pod1.1', 'ip', 'link', 'set', 'eth0', 'gso_max_segs', '4')
}

describe('a host that forwards as it sends', () => {
  const lab = labUnderTest({ name: 'gsoauto', hosts: 2, pods: 1, underlay: 'wire', kernel: ['host2'] })

  test('has no TAP before bulk traffic, uses it then, and leaves it when the firewall starts to drop', async () => {
    await expectTransfer(lab().endpoint('pod1.1'), lab().endpoint('pod2.1'), 1)
    expect([hasTap(lab()), featureOf(lab())]).toEqual([false, undefined])

    await limitSuperPackets(lab())
    await whileBulk(lab(), () => expect(counter(lab(), 'host1', SENT)).toBeGreaterThan(0))
    await expectTransfer(lab().endpoint('pod1.1'), lab().endpoint('pod2.1'), 64)

    await outputOn(lab(), 'host1', 'iptables', '-P', 'FORWARD', 'DROP')
    await whileBulk(lab(), () => expect([hasTap(lab()), featureOf(lab())?.on]).toEqual([false, false]))
    expect(featureOf(lab())?.why).toContain('FORWARD')
    expect([statusOf(lab(), 'host1').conditions, warningsOf(lab(), 'host1')]).toEqual([[], []])
  })
})

describe.each([
  ['a qdisc that reports drops', 'gsoqdisc', 'tc qdisc add dev eth0 root pfifo', 'qdisc'],
  ['marks for its own packets', 'gsomark', 'iptables -t mangle -A OUTPUT -j MARK --set-mark 1', 'bypass'],
  ['only userspace peers', 'gsouser', 'true', 'towards kernel hosts'],
])('a host with %s', (_, name, command, why) => {
  const lab = labUnderTest({ name, hosts: 2, pods: 1, underlay: 'wire', kernel: name === 'gsouser' ? [] : ['host2'] })

  test('gets no TAP and no warning', async () => {
    await outputOn(lab(), 'host1', 'sh', '-ec', command)
    await limitSuperPackets(lab())
    await whileBulk(lab(), () =>
      expect(featureOf(lab())).toMatchObject({ on: false, why: expect.stringContaining(why) }),
    )
    expect([hasTap(lab()), statusOf(lab(), 'host1').conditions, warningsOf(lab(), 'host1')]).toEqual([false, [], []])
  })
})
