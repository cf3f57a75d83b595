// Faults that spare some packets, flows or pods, and healthy networks that look like them.
import { describe, expect, onTestFinished, test } from 'vitest'
import type { LabOptions } from '../../../src/learn/lab/plan.ts'
import { runSteps } from '../../support/commands/remedy-steps.ts'
import { askDoctor, askInHost, askPing } from '../../support/lab/ask-in-host.ts'
import { killDaemon, labUnderTest, outputOn, statusOf } from '../../support/lab/lab-under-test.ts'
import { changeForTest, rulesForTest } from '../../support/lab/manual-changes.ts'
import { faultOf } from '../../support/scenarios/lab-faults.ts'

const ODD_TUNNEL_PORTS = 'udp dport 8472 udp sport & 1 == 1 drop'

describe.each<[string, Partial<LabOptions>, string]>([
  ['the userspace dataplane', { kernel: ['host2'] }, ODD_TUNNEL_PORTS],
  ['the userspace dataplane on both hosts', {}, ODD_TUNNEL_PORTS],
  ["the kernel's VTEP over IPv6", { kernel: ['host1', 'host2'], family: 'ipv6' }, ODD_TUNNEL_PORTS],
  ['host-gw', { backend: 'host-gw' }, 'tcp sport & 2 == 2 drop'],
])('with %s', (_, options, someFlows) => {
  const lab = labUnderTest({ name: 'partial', hosts: 2, pods: 1, ...options })

  async function expectLoss(kind: string): Promise<void> {
    expect((await askDoctor(lab(), 'host1')).failed).toEqual(['packet-loss'])
    expect((await askDoctor(lab(), 'host1', '--peers')).failed).toEqual(['packet-loss'])
    const { steps } = await askPing(lab(), 'host1', 'host2')
    expect(steps[2]).toMatchObject({ loss: { kind } })
    expect(steps[3]?.verdict).not.toBe('bad')
  }

  test('random loss is measured', async () => {
    await lab().pingAll()
    await lab().fault(faultOf('loss 20'))
    onTestFinished(async () => void (await lab().heal()))
    await expectLoss('random')
  })

  test('failing flows are told from random loss', async () => {
    await rulesForTest(lab(), 'host2', 'filter hook input', someFlows)
    await expectLoss('per-flow')
  })

  test.each(['drop', 'reject', 'reject with icmpx admin-prohibited', 'limit rate over 1/second drop'])(
    "the peer's rule for TCP is no loss: %s",
    async (action) => {
      await rulesForTest(lab(), 'host2', 'filter hook input', `meta l4proto tcp ${action}`)
      expect((await askDoctor(lab(), 'host1')).failed).toEqual([])
    },
  )
})

describe('on two hosts', () => {
  const lab = labUnderTest({ name: 'partial', hosts: 2, pods: 2, kernel: ['host2'] })

  test('one-way traffic does not make its receiver a silent peer', async () => {
    await rulesForTest(lab(), 'pod2.1', 'filter hook input', 'udp dport 514 drop')
    await outputOn(
      lab(),
      'pod1.1',
      'bash',
      '-c',
      'for i in {1..75}; do echo log >/dev/udp/10.244.2.2/514; sleep 0.2; done',
    )
    const { json } = await askInHost(lab(), 'host1', 'status')
    expect(json).toMatchObject({ warnings: [], status: { peers: [{ state: 'active' }] } })
  })

  test.each([
    ['ip link set pod1.1 down', /is down/],
    ['bridge link set dev pod1.1 state 0', /is a disabled port of cni0/],
    ['ip link add other type bridge; ip link set pod1.1 master other', /is not on the bridge cni0/],
    ['ip link set pod1.1 mtu 1300', /has MTU 1300 and its pod 1450/],
  ])('doctor names the veth after "%s", and its remedy works', async (change, message) => {
    await outputOn(lab(), 'host1', 'sh', '-ec', change)
    const { errors } = await askDoctor(lab(), 'host1')
    expect(errors).toMatchObject([{ check: 'bridge-ports', message: expect.stringMatching(message) }])
    await runSteps(errors[0], (line) => outputOn(lab(), 'host1', 'sh', '-ec', line))
    // An ARP request for one of doctor's probes may still time out, and its error ends a ping.
    const ping = () => lab().exec('pod1.1', ['ping', '-c1', '-w3', '-Mdo', '-s1422', '10.244.2.2'])
    await expect.poll(ping, { timeout: 15_000 }).toMatchObject({ exitCode: 0 })
  })

  test.each(['172.30.0.2/24', '10.244.1.99/32'])('a veth to %s needs no bridge', async (address) => {
    const add = `ip link add veth9 up type veth peer name eth9 netns ${lab().namespace('pod1.2')}`
    await changeForTest(lab(), 'host1', add, 'ip link delete veth9')
    await outputOn(lab(), 'pod1.2', 'sh', '-ec', `ip address add ${address} dev eth9; ip link set eth9 up`)
    expect((await askDoctor(lab(), 'host1')).failed).toEqual([])
  })

  test('a peer that ignores pings has no dead tunnel', async () => {
    await rulesForTest(lab(), 'host2', 'filter hook input', 'icmp type echo-request drop')
    expect((await askPing(lab(), 'host1', 'host2')).verdicts).toBe('good unproven unproven skipped skipped')
  })

  test("a missing FDB entry stops the reply to a peer's request", async () => {
    await killDaemon(lab(), 'host2')
    await outputOn(lab(), 'host2', 'bridge', 'fdb', 'delete', statusOf(lab(), 'host1').node!.mac, 'dev', 'flannel.1')
    const { json } = await askInHost(lab(), 'host2', 'why', '10.244.1.2', '10.244.2.2')
    expect(json.obstacle).toMatchObject({ step: 'fdb', affects: 'reply' })
  })
})
