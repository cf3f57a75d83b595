// Nodes with a tunnel between IPv6 addresses of hosts beside that over IPv4: ping and doctor check both, each with its
// underlay, device, sizes and remedies.
import { describe, expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import { doctorText } from '../../../../../src/cli/doctor-output.ts'
import type { MatrixRow } from '../../../../../src/tools/doctor/ping/peer-survey.ts'
import type { StepResult } from '../../../../../src/tools/doctor/ping/step-verdict.ts'
import type { PathOrigin } from '../../../../../src/tools/node/path.ts'
import {
  into,
  matrixOf,
  type Network,
  ONE_TUNNEL,
  probesOf,
  stepOf,
  stepsTo,
  surveyed,
  TWO_TUNNELS,
  verdictsOf,
} from '../../../../support/commands/described-network.ts'
import { findingsOf, withIpv6 } from '../../../../support/commands/doctor-facts.ts'
import { remedyMatching } from '../../../../support/commands/remedy-steps.ts'

const WITH_DF: PathOrigin = { ...TWO_TUNNELS, outerDf: 'set' }
const IPV4 = { host: '192.0.2.2', vtep: '10.244.2.0', bridge: '10.244.2.1' }
const IPV6 = { host: '2001:db8::2', vtep: 'fd00:10:244:2::' }
const ALL = [...Object.values(IPV4), ...Object.values(IPV6)]
const without = (...silent: string[]) => ({ answers: ALL.filter((one) => !silent.includes(one)) })
/** Path MTUs of a healthy network. */
const WHOLE = { [IPV4.vtep]: 1450, [IPV6.vtep]: 1430, [IPV4.host]: 1500, [IPV6.host]: 1500 }

const namesOf = (steps: readonly StepResult[]) => steps.map(({ name }) => name)

describe('ping', () => {
  const ping = (network: Network, local = TWO_TUNNELS, word = IPV4.host, { view } = withIpv6()) => {
    return stepsTo(word, view, local, network)
  }

  test.each([
    ['all answer', ALL, 'good good good good', null],
    ['ICMP is blocked, the tunnel works', ALL.filter((one) => one !== IPV6.host), 'unproven good good good', null],
    ['the tunnel is blocked', ALL.filter((one) => one !== IPV6.vtep), 'good bad good skipped', null],
    ['nothing answers', Object.values(IPV4), 'bad bad good skipped', /switched on.*2001:db8::2/],
  ] as const)('its underlay, its VTEP and its sizes are steps: %s', async (_, answers, expected, next) => {
    const steps = await ping({ answers, limits: WHOLE })
    const names = ['store', 'underlay', 'vtep', 'underlay-ipv6', 'vtep-ipv6', 'sizes', 'sizes-ipv6', 'pod-side']
    expect(namesOf(steps)).toEqual(names)
    expect(verdictsOf(steps.slice(3, 7))).toBe(expected)
    if (next !== null) expect(remedyText(stepOf(steps, 'underlay-ipv6').next)).toMatch(next)
  })

  test('each tunnel has its sizes, and says which it is', async () => {
    const steps = await ping({ answers: ALL, limits: WHOLE }, TWO_TUNNELS, IPV6.host)
    expect([stepOf(steps, 'sizes').text, stepOf(steps, 'sizes-ipv6').text]).toEqual([
      'over IPv4: 1450 passes, 1451 too big for the tunnel (1500 − 50); underlay passes 1500',
      'over IPv6: 1430 passes, 1431 too big for the tunnel (1500 − 70); underlay passes 1500',
    ])
  })

  /** The peers, reached along a route by IPv4. */
  const direct = (ipv6Way: 'tunnel' | 'direct') => {
    const peers = withIpv6().view.peers.map((peer) => {
      const ipv6 = { subnet: peer.ipv6Subnet!, way: ipv6Way, why: '' }
      return { ...peer, ways: [{ subnet: peer.subnet, way: 'direct', why: '' }, ipv6] }
    })
    return withIpv6({}, { peers: peers as never })
  }
  const hopTo = (address: string) => {
    return address.includes(':') ? into('flannel-v6.1') : { device: 'eth0', gateway: IPV4.host }
  }
  const routeSteps = ['store', 'underlay', 'route', 'sizes', 'pod-side']

  test('the tunnel of IPv6 is checked where IPv4 takes a route past its tunnel', async () => {
    const steps = await ping({ answers: ALL, limits: WHOLE, hopTo }, TWO_TUNNELS, IPV4.host, direct('tunnel'))
    expect(namesOf(steps)).toEqual([...routeSteps, 'underlay-ipv6', 'vtep-ipv6', 'sizes-ipv6'])
    expect(verdictsOf(steps)).toBe('good good good good good good good good')
    expect(stepOf(steps, 'sizes-ipv6').text).toMatch(/^over IPv6: 1430 passes, 1431 too big for the tunnel/)
  })

  test.each([
    ['passes nothing', without(IPV6.vtep), 'bad', 'skipped', /on 2001:db8::2.*passes UDP 8472/],
    ['has a hole', { answers: ALL, limits: { ...WHOLE, [IPV6.vtep]: 1330 } }, 'good', 'bad', null],
  ] as const)('a tunnel that %s is reported beside a direct route', async (_, network, vtep, sizes, next) => {
    const steps = await ping({ limits: WHOLE, hopTo, ...network }, TWO_TUNNELS, IPV4.host, direct('tunnel'))
    expect([stepOf(steps, 'vtep-ipv6').verdict, stepOf(steps, 'sizes-ipv6').verdict]).toEqual([vtep, sizes])
    if (next !== null) expect(remedyText(stepOf(steps, 'vtep-ipv6').next)).toMatch(next)
    expect(stepOf(steps, 'pod-side').verdict).toBe('good')
  })

  test('beside a direct route of IPv4, IPv6 through the tunnel of IPv4 is measured there', async () => {
    const through = (limits: Network['limits'], answers = ALL) => {
      const shared = (address: string) => (address.includes(':') ? into('flannel.1') : hopTo(address))
      const network = { answers, limits: { ...WHOLE, ...limits }, hopTo: shared }
      return ping(network, ONE_TUNNEL, IPV4.host, direct('tunnel'))
    }
    const steps = await through({ [IPV6.vtep]: 1350 })
    expect(namesOf(steps)).toEqual([...routeSteps, 'vtep-ipv6', 'sizes-ipv6'])
    expect(stepOf(steps, 'sizes-ipv6')).toMatchObject({
      verdict: 'bad',
      text: expect.stringMatching(/^over IPv4: 1350/),
    })
    const silent = stepOf(await through({}, Object.values(IPV4)), 'vtep-ipv6')
    expect(`${silent.next}`).toMatch(/on 192\.0\.2\.2.*passes UDP 8472/)
  })

  test('no tunnel is asked where both families take routes', async () => {
    const byLink = (address: string) => {
      return { device: 'eth0', gateway: address.includes(':') ? IPV6.host : IPV4.host }
    }
    const silent = { answers: [IPV4.host, IPV4.bridge, IPV6.host, 'fd00:10:244:2::1'], limits: WHOLE }
    const steps = await ping({ ...silent, hopTo: byLink }, TWO_TUNNELS, IPV4.host, direct('direct'))
    expect(namesOf(steps)).toEqual([...routeSteps, 'underlay-ipv6', 'route-ipv6', 'sizes-ipv6', 'pod-side-ipv6'])
    expect(verdictsOf(steps)).toBe(Array(9).fill('good').join(' '))
  })

  const allowIcmp = 'allow ICMPv6 "packet too big"'
  const small = { ...WHOLE, [IPV6.vtep]: 1330, [IPV6.host]: 1400 }
  test.each<[string, PathOrigin, Partial<Network>, StepResult['verdict'], string, string]>([
    [
      'a hole',
      TWO_TUNNELS,
      { limits: small },
      'bad',
      'over IPv6: 1330 passes, 1331 to 1430 are lost; expected 1430 (1500 − 70)',
      'flannelette network set Backend.MTU=1400',
    ],
    [
      'a hole, the underlay not proven',
      WITH_DF,
      { limits: small, ...without(IPV6.host) },
      'bad',
      'over IPv6: 1330 passes, 1331 to 1430 are lost; expected 1430 (1500 − 70)',
      'drops larger UDP',
    ],
    [
      'a path that is too small for IPv6 of pods',
      TWO_TUNNELS,
      { limits: { ...small, [IPV6.vtep]: 1230, [IPV6.host]: 1300 } },
      'bad',
      'over IPv6: 1230 passes, 1231 to 1430 are lost; expected 1430 (1500 − 70)',
      `needs at least 1350. Or ${allowIcmp}`,
    ],
    [
      'a small path that is reported to pods',
      WITH_DF,
      { limits: small, reportsLimit: true },
      'warning',
      'over IPv6: 1330 passes, 1331 to 1430 are refused (reported limit: 1330); expected 1430 (1500 − 70); pods learn the limit by ICMP and adapt',
      'Backend.MTU=1400`. That gives the overlay an MTU of 1330',
    ],
    [
      'packets that this host fragments',
      TWO_TUNNELS,
      { limits: { ...small, [IPV6.vtep]: 1430 } },
      'warning',
      'underlay passes 1400 of 1500: large packets are fragmented before they leave',
      'Backend.MTU=1400`. That gives the overlay an MTU of 1330',
    ],
  ])('%s of the IPv6 tunnel is measured there only', async (_, local, network, verdict, text, next) => {
    const steps = await ping({ answers: ALL, ...network }, local)
    expect(stepOf(steps, 'sizes').verdict).toBe('good')
    const step = stepOf(steps, 'sizes-ipv6')
    expect(step).toMatchObject({ verdict, text: expect.stringContaining(text) })
    expect(remedyText(step.next)).toContain(next)
    expect(remedyText(step.next)).not.toMatch(/outer-df/)
  })

  test('the remedy for IPv4 suggests no Backend.MTU that is too small for the IPv6 tunnel', async () => {
    const steps = await ping({ answers: ALL, limits: { ...WHOLE, [IPV4.vtep]: 1290, [IPV4.host]: 1340 } })
    expect(remedyText(stepOf(steps, 'sizes').next)).toMatch(/1340 of 1500 bytes.* at least 1350/)
  })
})

describe('the peer matrix', () => {
  const tableOf = (peers: MatrixRow[]) =>
    doctorText(
      { at: '', findings: [], peers, peersNotProbed: null, silentHosts: [], strict: false },
      { colour: false, unicode: true },
      false,
    ).split('\n\n')[1]!
  const facts = withIpv6({}, { peers: withIpv6().view.peers.slice(0, 1) as never })
  const ask = (network: Network, local = TWO_TUNNELS) => matrixOf(facts.view, local, probesOf(network))
  const judged = async (network: Network, local = TWO_TUNNELS) => {
    return findingsOf('peer-matrix', await surveyed(facts, local, probesOf({ limits: WHOLE, ...network }), '--peers'))
  }

  test('has a row for each tunnel, and nothing to say where all is well', async () => {
    expect(await judged({ answers: ALL })).toEqual([])
    const peers = await ask({ answers: ALL, limits: WHOLE })
    const good = { direct: false, refused: false, underlayMs: 0.25, vtepMs: 0.25, whole: true, fragmented: true }
    const ipv6Tunnel = { publicIp: IPV6.host, subnet: 'fd00:10:244:2::/64', ...good }
    expect(peers).toEqual([{ publicIp: IPV4.host, subnet: '10.244.2.0/24', ...good, ipv6Ms: 0.25, ipv6Tunnel }])
    expect(tableOf(peers).split('\n').slice(0, 3)).toEqual([
      'PEER         SUBNET              UNDERLAY  TUNNEL   FULL SIZE  FRAGMENTS',
      '192.0.2.2    10.244.2.0/24       0.25 ms   0.25 ms  ✓          ✓',
      '2001:db8::2  fd00:10:244:2::/64  0.25 ms   0.25 ms  ✓          ✓',
    ])
  })

  test.each<[string, Network, PathOrigin, 'error' | 'note', RegExp, RegExp]>([
    [
      'a hole',
      { answers: ALL, limits: { ...WHOLE, [IPV6.vtep]: 1330 } },
      TWO_TUNNELS,
      'error',
      /^2001:db8::2 \(fd00:10:244:2::\/64\) .* up to 1330 bytes, .* 1331 to 1430 bytes are lost/,
      /Backend\.MTU=1400.*ICMPv6 /,
    ],
    [
      'a small path, reported',
      { answers: ALL, limits: { ...WHOLE, [IPV6.vtep]: 1330 }, reportsLimit: true },
      WITH_DF,
      'note',
      /up to 1330 of 1430 bytes; pods learn the limit by ICMP/,
      /`flannelette ping 2001:db8::2`/,
    ],
    [
      'a blocked tunnel',
      without(IPV6.vtep),
      TWO_TUNNELS,
      'error',
      /^2001:db8::2 .* but not through the tunnel/,
      /firewall/,
    ],
    [
      'an outage',
      without(IPV6.vtep, IPV6.host),
      TWO_TUNNELS,
      'error',
      /^2001:db8::2 .* neither/,
      /switched on.*2001:db8::2/,
    ],
  ])('%s over IPv6 is reported of that tunnel alone', async (_, network, local, severity, message, remedy) => {
    expect(await judged(network, local)).toMatchObject([
      { severity, message: expect.stringMatching(message), remedy: remedyMatching(remedy) },
    ])
  })

  test('a peer that is gone is reported once', async () => {
    expect(await judged({ answers: [] })).toMatchObject([
      { message: expect.stringMatching(/^192\.0\.2\.2 .* neither/) },
    ])
  })

  test('IPv6 through the tunnel of IPv4 is a column of the row, and reported where it fails', async () => {
    const peers = await ask(without(IPV6.vtep), ONE_TUNNEL)
    expect(peers[0]).toMatchObject({ ipv6Ms: null, vtepMs: 0.25 })
    expect(peers[0]).not.toHaveProperty('ipv6Tunnel')
    expect(tableOf(peers)).toMatch(/TUNNEL +IPV6 +FULL.*\n.* 0\.25 ms +✗ +✓/)
    expect(await judged(without(IPV6.vtep), ONE_TUNNEL)).toMatchObject([
      { message: expect.stringMatching(/^192\.0\.2\.2 .* is reached by IPv4, but not by IPv6$/) },
    ])
  })
})
