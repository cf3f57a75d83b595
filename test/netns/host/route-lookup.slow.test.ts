// Routes of flows as a real kernel decides them, with the rule and the table that are named for them.
// @module-tag firewall
// @module-tag ping
// @module-tag sysctl
import { expect, test } from 'vitest'
import { parseIpPrefix } from '../../../dataplane/index.ts'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { findRuleConflicts } from '../../../src/daemon/node/policy-routing.ts'
import { run } from '../../../src/host/command.ts'
import { echo } from '../../../src/host/echo.ts'
import { reversePathFault } from '../../../src/host/faults/routes.ts'
import { readRuleset } from '../../../src/host/firewall/verdict/read-ruleset.ts'
import { podFlows, tunnelFlows } from '../../../src/host/flows.ts'
import { kernelQueries } from '../../../src/host/kernel-queries.ts'
import { readPolicyRules } from '../../../src/host/routes/policy-rules.ts'
import { misroutingOf, routeFlows } from '../../../src/tools/why/passage.ts'
import { savedRules } from '../../support/firewall/described-host.ts'
import { ADDRESSES } from '../../support/firewall/firewall-host.ts'
import { readyHost } from '../../support/firewall/kernel-comparison.ts'

const FAMILIES = ['ipv4', 'ipv6'] as const

async function hostOf(family: IpFamily) {
  const host = await readyHost(family)
  const { eth0, cni0, 'flannel.1': overlay } = ADDRESSES[family]
  const [own, remote] = [cni0, overlay].map((start) => `${start}0/${family === 'ipv4' ? 24 : 64}`)
  const peer = `${eth0}2`
  const flows = [
    ...podFlows(
      { family, subnet: parseIpPrefix(own!)!, bridge: 'cni0' },
      { device: 'flannel.1', gateway: null },
      { peer, subnet: parseIpPrefix(remote!)! },
    ),
    ...tunnelFlows({
      sender: { encapsulation: 'vxlan', port: 8472, isUserspace: false },
      family,
      local: `${eth0}1`,
      peer,
      underlayInterface: 'eth0',
    }),
  ]
  const ip = (...lines: string[]) =>
    run(['ip', family === 'ipv4' ? '-4' : '-6', '-batch', '-'], { input: `${lines.join('\n')}\n` })
  /** Returns the first misrouting while this rule exists, and checks that the daemon reports the same losses. */
  const under = async (rule: string, ruleset = savedRules(family)) => {
    await ip(`rule add priority 100 ${rule}`)
    const rules = await readPolicyRules()
    const all = (await routeFlows({ rules, ruleset, kernel: kernelQueries(rules) }, flows)).map(misroutingOf)
    const conflicts = await findRuleConflicts({ rules, ruleset }, flows)
    await ip('rule delete priority 100')
    const loss = all.find((one) => one?.effect === 'lost' && one.rule !== null)
    expect(conflicts).toMatchObject(loss ? [{ data: { cause: loss.cause, remedy: loss.remedy } }] : [])
    const found = all.find(Boolean)
    return found && `${found.effect}: ${found.cause}`
  }
  await ip(`route add default via ${peer} table 52`, 'route add default dev cni0 table 53')
  return { host, ip, under, own, remote, peer, eth0 }
}

test.each(FAMILIES)(
  'names the %s rule and table that take packets by destination, source, device or port',
  async (family) => {
    const { ip, under, own, remote, peer, eth0 } = await hostOf(family)
    for (const selector of [`to ${remote}`, `from ${own}`, 'iif cni0', 'not fwmark 0xca6c']) {
      expect(await under(`${selector} lookup 52`)).toMatch(
        /^lost: .* on eth0 by rule "100: .*lookup 52" and route "default via .* table 52", not to flannel.1$/,
      )
    }
    expect(await under('lookup 52 suppress_prefixlength 0')).toBeUndefined()
    expect(await under('lookup 99')).toBeUndefined()
    expect(await under('dport 8472 lookup 53')).toMatch(
      /^detour: UDP .* goes to cni0 by rule "100: from all dport 8472 lookup 53"/,
    )
    await ip(`route add ${remote} table 54 nexthop via ${peer} nexthop via ${eth0}3`)
    expect(await under('lookup 54')).toMatch(/goes to \S+ on eth0 or \S+ on eth0 by rule/)
  },
)

test.each(FAMILIES)('routes %s with the mark that the firewall sets', async (family) => {
  const { host, under } = await hostOf(family)
  const marking = async (match: string) => {
    const text = `table inet t { chain c { type filter hook prerouting priority 0; ${match} meta mark set 7; }; }`
    await host.load([{ program: 'nft', text }])
    return under('fwmark 7 lookup 52', await readRuleset())
  }
  expect(await marking('iifname wg0')).toBeUndefined()
  expect(await marking('iifname cni0')).toMatch(/^lost: .*fwmark 0x7 lookup 52/)
  expect(await marking('limit rate 1/second')).toMatch(/^unknown: /)
})

test.each(FAMILIES)(
  'a %s rule or route that discards packets is named, and does not make ping fail',
  async (family) => {
    const { ip, under, peer } = await hostOf(family)
    for (const type of ['blackhole', 'prohibit', 'unreachable']) {
      expect(await under(`to ${peer} ${type}`)).toContain(`is discarded by rule "100: from all to ${peer} ${type}"`)
      await ip(`route replace ${type} default table 55`)
      expect(await under(`to ${peer} lookup 55`)).toMatch(new RegExp(`lookup 55" and route "${type} .* table 55"`))
      await ip(`route add ${type} ${peer}`)
      expect(await echo(peer, { count: 1 })).toMatchObject({ received: 0, refusal: expect.stringMatching(/route/) })
      await ip(`route delete ${type} ${peer}`)
    }
  },
)

test('a strict reverse-path filter is named with the rule that routes the reply', async () => {
  const { under, peer } = await hostOf('ipv4')
  await run(['sysctl', '-w', 'net.ipv4.conf.all.rp_filter=0', 'net.ipv4.conf.eth0.rp_filter=1'])
  expect(await under(`to ${peer} lookup 53`)).toMatch(
    /^lost: rp_filter discards UDP .* on eth0: the reply goes to cni0 by rule "100/,
  )
})

test('a discarding route that loses against a more specific one is not blamed for a strict filter', async () => {
  const { ip, remote } = await hostOf('ipv4')
  await run(['sysctl', '-w', 'net.ipv4.conf.all.rp_filter=1'])
  await ip('route add unreachable 10.0.0.0/8 metric 4000000')
  const packet = {
    family: 'ipv4',
    direction: 'forward',
    protocol: 'udp',
    state: 'new',
    source: remote!.replace('0/24', '2'),
    inputDevice: 'eth0',
  } as const
  const { route } = kernelQueries(await readPolicyRules())
  const routeTo = (destination: string) => route({ packet: { ...packet, destination } })
  expect(await routeTo(`${ADDRESSES.ipv4.cni0}2`)).toMatchObject({ hops: [], route: null, rule: null })
  expect(await routeTo('10.99.0.1')).toMatchObject({ hops: [], route: expect.stringMatching(/^unreachable 10.0/) })
})

test('a loose filter is advised only for packets outside the tunnel', () => {
  const adviceFor = (inputDevice: string) => {
    const packet = { family: 'ipv4', protocol: 'udp', source: '10.244.2.2', inputDevice, hasReversePath: false }
    const reverse = { hops: [{ device: 'eth1', gateway: null }], route: null, rule: null }
    return JSON.stringify(reversePathFault({ hops: [], query: { packet }, reverse })!.remedy)
  }
  expect(adviceFor('eth0')).toContain('rp_filter=2')
  expect(adviceFor('flannel-wg')).not.toContain('rp_filter=2')
})

test('an address that this host shares with its peer is named, and not rp_filter', async () => {
  const { ip, under, peer } = await hostOf('ipv4')
  await ip(`address add ${peer}/32 dev cni0`)
  expect(await under('lookup 99')).toContain(`lost: ${peer} is a duplicate address: it belongs to a peer`)
})
