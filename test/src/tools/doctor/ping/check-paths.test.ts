// Pings over a network that is only described: which step fails, and what it says to do.
import { describe, expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import { checkPaths } from '../../../../../src/tools/doctor/ping/check-paths.ts'
import type { NodeView } from '../../../../../src/tools/node/node-view.ts'
import { findTarget } from '../../../../../src/tools/node/target.ts'
import {
  into,
  LOCAL,
  type Network,
  ONE_TUNNEL,
  probesOf,
  stepOf,
  stepsTo,
  verdictsOf,
} from '../../../../support/commands/described-network.ts'
import {
  healthy,
  neverRun,
  peer,
  withoutDaemon,
  withPeers,
  withStatus,
} from '../../../../support/commands/doctor-facts.ts'
import { commandsOfSteps } from '../../../../support/commands/remedy-steps.ts'

const ALL = ['192.0.2.2', '10.244.2.0', '10.244.2.1']
const LIMITS = { '10.244.2.0': 1450, '192.0.2.2': 1500 }

const expiredAt = (host: string) => ({ refusal: `Time to live exceeded from ${host}`, forwardedBy: host })

const ping = (network: Network, word = '192.0.2.2', view: NodeView = healthy().view, local = LOCAL) => {
  return stepsTo(word, view, local, network)
}

describe('ping', () => {
  test('passes every step', async () => {
    const steps = await ping({ answers: ALL, limits: LIMITS })
    expect(verdictsOf(steps)).toBe('good good good good good')
    expect(steps.map(({ text }) => text)).toEqual([
      'lease 10.244.2.0/24, 192.0.2.2, for 23h more',
      'ICMP 192.0.2.2: answers',
      'ICMP 10.244.2.0 through the tunnel: answers',
      '1450 passes, 1451 too big for the tunnel (1500 − 50); underlay passes 1500',
      '10.244.2.1, the bridge of 10.244.2.0/24: answers; a pod responds',
    ])
  })

  test('blocked ICMP on the underlay is no fault if the tunnel works', async () => {
    const steps = await ping({ answers: ALL.slice(1), limits: LIMITS })
    expect(verdictsOf(steps)).toBe('good unproven good good good')
    expect(stepOf(steps, 'underlay').next).toBeNull()
  })

  const refusal = 'Destination Host Unreachable from 192.0.2.9'
  test.each([
    ['nothing answers', {}, /switched on/],
    [
      'no program listens',
      { answers: ALL.slice(0, 1), refused: true },
      /daemon and firewall.*another machine may have the same address/,
    ],
    ['a router finds no host', { refusal, isNeighbourSilent: true }, /does not answer ARP.*`ip route get/],
    ['a router has no route', { refusal: 'Destination Net Unreachable from 192.0.2.9' }, /^Check the route to/],
  ])('fails at the underlay if %s', async (_, network, next) => {
    const steps = await ping({ answers: [], limits: LIMITS, ...network })
    expect(verdictsOf(steps)).toBe('good bad bad skipped skipped')
    expect(remedyText(stepOf(steps, 'underlay').next)).toMatch(next)
  })

  test.each([
    ['the tunnel is blocked', into('flannel.1'), 'check that the network passes UDP 8472'],
    ['a route bypasses it', into('eth0'), 'goes to eth0, not to flannel.1. Correct the route'],
    ['there is no route', null, 'to 10.244.2.2 has no route'],
  ])('fails at the VTEP if %s', async (_, hop, next) => {
    const steps = await ping({ answers: ALL.slice(0, 1), limits: LIMITS, hopTo: () => hop })
    expect(verdictsOf(steps)).toBe('good good bad skipped skipped')
    expect(remedyText(stepOf(steps, 'vtep').next)).toContain(next)
  })

  test.each([
    [expiredAt('10.244.2.0'), 'skipped', /: no pod has run there yet$/],
    [
      { refusal: 'Destination Net Unreachable from 10.244.2.0', forwardedBy: '10.244.2.0' },
      'skipped',
      /: no pod has run there yet$/,
    ],
    [{ refusal: '' }, 'unproven', /no pod has run there yet, or its firewall drops ICMP$/],
    [{ refusal: 'Packet filtered from 10.244.2.1' }, 'bad', /Packet filtered/],
    [expiredAt('192.0.2.254'), 'bad', /exceeded/],
  ])('distinguishes a peer without pods from a fault by the answer $refusal', async (answer, verdict, text) => {
    const steps = await ping({ answers: ALL.slice(0, 2), limits: LIMITS, ...answer })
    expect(stepOf(steps, 'pod-side')).toMatchObject({ verdict, text: expect.stringMatching(text) })
  })

  test.each([
    ['forwards requests for its other bridge', expiredAt('10.244.2.0')],
    ['has a blackhole route', {}],
  ])('finds the bridge of Podman on a peer that %s', async (_, answer) => {
    const steps = await ping({ answers: [...ALL.slice(0, 2), '10.244.2.129'], limits: LIMITS, ...answer })
    const text =
      '10.244.2.129, the address for the bridge of Podman or Docker in 10.244.2.0/24: answers; a pod responds'
    expect(stepOf(steps, 'pod-side')).toMatchObject({ verdict: 'good', text })
  })

  test.each([
    ['-j REJECT', 'bad'],
    ['-m set --match-set banned src -j DROP', 'warning'],
  ])('reports the forward rule %s although every probe is answered', async (rule, verdict) => {
    const steps = await ping({ answers: ALL, limits: LIMITS, rules: [`-A FORWARD ${rule}`] })
    expect(stepOf(steps, 'pod-side')).toMatchObject({ verdict, text: expect.stringContaining(`rule 1 (${rule})`) })
  })

  test.each([
    ['userspace', /no tunnel .*`flannelette lab heal host3/],
    ['kernel', /check that the network passes UDP 8472/],
  ] as const)('explains a silent %s tunnel after the daemon has ended', async (dataplane, next) => {
    const view = { ...withStatus({ dataplane, launch: { by: 'lab', lab: 'a', host: 'host3' } }).view, alive: false }
    expect(remedyText(stepOf(await ping({ answers: ALL.slice(0, 1) }, '192.0.2.2', view), 'vtep').next)).toMatch(next)
  })

  test('warns of packet loss', async () => {
    const steps = await ping({ answers: ALL, limits: LIMITS, received: 2 })
    expect(verdictsOf(steps)).toBe('good warning warning good warning')
    expect(commandsOfSteps(stepOf(steps, 'vtep').next)).toEqual(['ping -c 100 -i 0.05 192.0.2.2'])
  })

  test('measures an MTU black hole', async () => {
    const steps = await ping({ answers: ALL, limits: { '10.244.2.0': 1350, '192.0.2.2': 1400 } })
    expect(verdictsOf(steps)).toBe('good good good bad good')
    expect(remedyText(stepOf(steps, 'sizes').next)).toMatch(/1400 of 1500 bytes.*Backend.MTU=1400.*MTU of 1350/)
    expect(stepOf(steps, 'sizes').text).toBe('1350 passes, 1351 to 1450 are lost; expected 1450 (1500 − 50)')
  })

  test('stops at the time limit', async () => {
    const signal = AbortSignal.abort(new Error('over'))
    const view = healthy().view
    const options = { count: 1, local: LOCAL, probes: probesOf({ answers: ALL }), signal }
    const results = checkPaths(findTarget('192.0.2.2', view)!, view, options)
    await expect(results.next()).rejects.toThrow('over')
  })
})

describe('the first step', () => {
  const expired = withPeers(peer(2, { expiresAt: '2026-03-01T11:58:00Z' })).view
  const leftOut = [{ subnet: '10.244.2.0/24', publicIp: '192.0.2.2', reason: 'no-mac', detail: 'no VTEP MAC' }]
  const hung = { ...healthy().view, answers: false }
  const persisted = { ...neverRun().view, peers: [peer(2)] }

  test.each([
    ['expired', '192.0.2.2', { ...expired, alive: false }, 'bad', /expired 2m ago/],
    ['in the store after its estimated expiry', '192.0.2.2', expired, 'good', /still in the store/],
    ['not used', '192.0.2.2', withStatus({ peers: [], leftOut }).view, 'bad', /is not used: no-mac: no VTEP MAC/],
    ['of a daemon that is gone', '192.0.2.2', withoutDaemon().view, 'warning', /the daemon does not run/],
    ['persisted by a previous daemon', '192.0.2.2', persisted, 'warning', /as a previous daemon stored it/],
    ['its own', '10.244.1.7', healthy().view, 'bad', /this node's own/],
    ['in no subnet', '10.244.9.7', healthy().view, 'bad', 'no lease covers it; nearest: 10.244.3.0/24 of 192.0.2.3'],
    ['known from a daemon that hangs', '192.0.2.2', hung, 'warning', /the daemon runs, but does not answer/],
    ['a host without a lease', '192.0.2.77', healthy().view, 'bad', /no lease covers it/],
    ['unknown, as all are', '192.0.2.2', neverRun().view, 'bad', /no peer is known/],
  ] as const)('a lease that is %s', async (_, word, view, verdict, text) => {
    const [store] = await ping({ answers: ALL }, word, view)
    expect(store).toMatchObject({ name: 'store', verdict })
    expect(store?.text).toMatch(text)
  })

  test('a step that is not taken says why', async () => {
    const skipped = async (word: string) => (await ping({ answers: ALL }, word)).at(-1)?.text
    expect(await skipped('10.244.1.7')).toBe('this node itself')
    expect(await skipped('192.0.2.77')).toBe('no lease')
  })
})

describe('with IPv6 on both ends', () => {
  const ipv6Ping = (answers: readonly string[], local = ONE_TUNNEL) =>
    ping({ answers, limits: LIMITS }, '192.0.2.2', withPeers(peer(2, { ipv6Subnet: 'fd00:0:0:2::/64' })).view, local)

  test('the IPv6 address of the VTEP has its step', async () => {
    const steps = await ipv6Ping([...ALL, 'fd00:0:0:2::'])
    expect(verdictsOf(steps)).toBe('good good good good good good')
    expect(stepOf(steps, 'vtep-ipv6').text).toBe('ICMP fd00:0:0:2:: through the tunnel: answers')
  })

  test('silence there is a failure that leaves the other steps their verdicts', async () => {
    const steps = await ipv6Ping(ALL)
    expect(verdictsOf(steps)).toBe('good good good bad good good')
    expect(remedyText(stepOf(steps, 'vtep-ipv6').next)).toMatch(/on 192\.0\.2\.2.*`flannelette doctor`/)
  })

  test('a node without IPv6 does not ask', async () => {
    expect((await ipv6Ping(ALL, LOCAL)).map(({ name }) => name)).not.toContain('vtep-ipv6')
  })
})
