// The backend ipip on the userspace dataplane: the life of a node, paths, tools, workers and takeover.
import { describe, expect, onTestFinished, test } from 'vitest'
import { runSteps } from '../../support/commands/remedy-steps.ts'
import { askDoctor, askInHost, askPing } from '../../support/lab/ask-in-host.ts'
import {
  daemonArguments,
  flannelette,
  leasesIn,
  RunningDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'
import { LabRouter } from '../../support/lab/lab-router.ts'
import {
  BOTH_DIRECTIONS,
  counter,
  dropInput,
  eventually,
  expectBalanced,
  expectPodsReachEachOther,
  ipOn,
  killDaemon,
  labUnderTest,
  outputOn,
  statusOf,
} from '../../support/lab/lab-under-test.ts'
import { expectTransfer } from '../../support/lab/transfer.ts'
import { testNodeLife } from '../../support/scenarios/node-life.ts'
import { expectAnswered, pings, routeOf } from '../../support/scenarios/path-mtu.ts'
import { pingedNode, replace } from '../../support/scenarios/takeover.ts'

const IPIP = { Backend: { Type: 'ipip' } }
const USERSPACE = ['--dataplane', 'userspace']
const POD1 = '10.244.1.2'
const POD2 = '10.244.2.2'

describe('a network', () => {
  testNodeLife({ lab: { name: 'lifeipip', backend: 'ipip' }, mtuBytes: 1480, forwardsWithoutDaemon: false })
})

describe('two hosts with two workers each', () => {
  const NAME = 'ipiptools'
  const lab = labUnderTest({ name: NAME, backend: 'ipip', hosts: 2, pods: 1, daemonArguments: ['--workers', '2'] })
  const why = async (...words: string[]) => (await askInHost(lab(), 'host1', 'why', ...words)).json

  test('deliver each packet once', async () => {
    for (const [from, to] of BOTH_DIRECTIONS) await expectTransfer(lab().endpoint(from), lab().endpoint(to), 10)
    await expectAnswered(lab(), 'pod1.1', 'pod2.1', 1480, 'do')
  })

  test('doctor, ping, why and status find nothing wrong, and name the protocol', async () => {
    const { failed, findings } = await askDoctor(lab(), 'host1', '--peers')
    expect(failed).toEqual([])
    expect(findings.map(({ message }) => message)).toContain('the firewall accepts IP protocol 4 from and to peers')
    expect((await askPing(lab(), 'host1', 'host2')).verdicts).toBe('good good good good good')
    expect(await why(POD1, POD2)).toMatchObject({ verdict: 'not-here', obstacle: null })
    expect(await why('pod1.1', 'pod2.1', '--size', '1480', '--name', NAME)).toMatchObject({ verdict: 'yes' })
    expect(await outputOn(lab(), 'host1', ...flannelette('status'))).toContain('flannel.ipip, MTU 1480, IP protocol 4')
  })

  test('explain simulates a packet that a peer has sent', async () => {
    const outer = '450000300000400040044962c0a8380cc0a8380b'
    const inner = '4500001c00004000400121f60af402020af401020800f7ff00000000'
    const { json } = await askInHost(lab(), 'host1', 'explain', '--simulate', outer + inner)
    expect(JSON.stringify(json)).toContain('"verdict":"delivered"')
  })

  test('a firewall that drops the protocol is found, and the remedy opens it', async () => {
    const heal = await dropInput(lab(), 'host2', 'ip protocol 4')
    onTestFinished(async () => void (await heal()))
    const answer = await why('pod1.1', 'pod2.1', '--name', NAME)
    expect(answer).toMatchObject({ verdict: 'no', obstacle: { where: 'host2', step: 'firewall' } })
    const { steps } = await askPing(lab(), 'host1', 'host2', '-c', '1')
    expect(steps[2]).toMatchObject({
      verdict: 'bad',
      next: expect.stringContaining('the network passes IP protocol 4'),
    })
    const { errors } = await askDoctor(lab(), 'host2')
    const finding = errors.find(({ check }) => check === 'firewall-port')!
    expect(finding.message).toMatch(/^IPIP from 192\.168\.56\.11 to 192\.168\.56\.12 is dropped/)
    await runSteps(finding, (line) => outputOn(lab(), 'host2', 'sh', '-c', line))
    await expectPodsReachEachOther(lab(), 1)
  })

  test('a packet from outside the lease of its sender is dropped and reported', async () => {
    ipOn(lab(), 'pod1.1', 'address', 'add', '10.244.77.7/32', 'dev', 'lo')
    await lab().exec('pod1.1', ['ping', '-c', '1', '-W', '0.2', '-I', '10.244.77.7', POD2])
    const offender = { outerSource: '192.168.56.11', innerSource: '10.244.77.7', reason: 'inner-source-spoofed' }
    await eventually(() => expect(statusOf(lab(), 'host2').offenders).toMatchObject([offender]))
  })

  test('over a router with a smaller MTU pods are told the limit, and packets without DF are fragmented', async () => {
    const router = await LabRouter.between(lab())
    router.setMtu(1400)
    await expectAnswered(lab(), 'pod1.1', 'pod2.1', 1480, 'dont')
    const withDf = () => pings(lab(), 'pod1.1', 'pod2.1', 1480, 'do')
    await expect.poll(withDf, { timeout: 20_000 }).toMatch(/mtu ?= ?1380\b/)
    expect(await routeOf(lab(), 'pod1.1', 'pod2.1')).toMatch(/\bmtu 1380\b/)
    await eventually(() => expect(statusOf(lab(), 'host1').peers[0]!.pathMtu).toBe(1380))
    for (const [from, to] of BOTH_DIRECTIONS) await expectTransfer(lab().endpoint(from), lab().endpoint(to), 2)
    await expectBalanced(lab(), 'host1')
  })

  test('ping finds that no daemon receives on the peer', async (context) => {
    const { findings } = await askDoctor(lab(), 'host2')
    if (findings.some(({ message }) => message.includes('tunnel4')))
      context.skip('not applicable: this kernel has tunnel4')
    await killDaemon(lab(), 'host2')
    const { steps } = await askPing(lab(), 'host1', 'host2', '-c', '1')
    expect(steps[1]).toMatchObject({ verdict: 'bad', text: expect.stringContaining('IP protocol 4 is refused') })
  })
})

describe('with DirectRouting and the plain driver', () => {
  const routing = { directRouting: true, routed: ['host3'], daemonArguments: ['--driver', 'plain'] }
  const lab = labUnderTest({ name: 'ipipdirect', backend: 'ipip', hosts: 3, pods: 1, ...routing })

  test('only the peer behind a router takes the tunnel', async () => {
    await expectPodsReachEachOther(lab(), 1)
    expect(ipOn(lab(), 'host1', 'route', 'get', POD2)).toContain('via 192.168.56.12 dev eth0')
    expect(ipOn(lab(), 'host1', 'route', 'get', '10.244.3.2')).toContain('dev flannel.ipip')
    await expectTransfer(lab().endpoint('pod1.1'), lab().endpoint('pod3.1'), 2)
    await eventually(() => expect(counter(lab(), 'host1', 'outbound.bytes.passed')).toBeGreaterThan(2 * 2 ** 20))
  })
})

test('a successor takes the raw sockets over, and no ping is lost', async () => {
  const { first, successor, lost } = await pingedNode([...USERSPACE, '--workers', '2'], IPIP)
  const second = await replace(first, successor())
  expect(await lost()).toEqual([])
  expect([...first.warnings, ...second.warnings]).toEqual([])
})

test.each([
  ['without CAP_NET_RAW', ['setpriv', '--bounding-set', '-net_raw'], [], /raw socket for ipip.*CAP_NET_RAW/s],
  ['with a driver for UDP', [], ['--driver', 'dgram'], /--driver dgram sends UDP/],
])('a start %s is refused before a lease is written', async (_, wrapper, flags, message) => {
  const [host] = twoHosts()
  writeConfig(host.store, { Network: '10.244.0.0/16', ...IPIP })
  const daemon = new RunningDaemon(host, [...wrapper, ...daemonArguments(host, [...USERSPACE, ...flags])])
  expect(await daemon.exited()).not.toBe(0)
  expect(daemon.messages.join('\n')).toMatch(message)
  expect(leasesIn(host.store)).toEqual([])
})
