// How a DNS server of the host frees port 53 for Podman's resolver.
import { expect, test } from 'vitest'
import { containerOf, type InspectedContainer } from '../../../../../src/names/containers.ts'
import { podmanResolver } from '../../../../../src/tools/doctor/checks/podman-resolver.ts'
import type { DnsListener } from '../../../../../src/tools/doctor/dns-listeners.ts'
import type { Facts } from '../../../../../src/tools/doctor/facts.ts'
import { commandsOfSteps } from '../../../../support/commands/remedy-steps.ts'
import { inspected } from '../../../../support/names/inspected.ts'

const LAN = '192.168.1.2'
const PUBLIC = '203.0.113.2'
const RESTART = 'systemctl restart dns.service'
const RELOAD = 'podman network reload --all'
const DNSMASQ = { dnsmasq: { file: '/etc/dnsmasq.conf', isRestricted: false } }
const appending = (...lines: string[]) => `printf '\\n%s\\n' ${lines.join(' ')} >>/etc/dnsmasq.conf`

function factsWith(holder: Partial<DnsListener>, underlayAddress = LAN, publicIp = underlayAddress): Facts {
  const addresses = { eth0: underlayAddress, podman0: '10.88.0.1', podman1: '10.244.1.129', 'flannel.1': '10.244.1.0' }
  return {
    names: { portHolder: { program: 'dnsmasq', pid: 7, unit: 'dns.service', ...holder } },
    links: Object.entries(addresses).map(([ifname, local]) => ({ ifname, addr_info: [{ local, scope: 'global' }] })),
    view: { status: { node: { underlayAddress }, lease: { publicIp } } },
  } as unknown as Facts
}

test.each<[string, Facts, unknown[], RegExp]>([
  [
    'dnsmasq',
    factsWith(DNSMASQ),
    [appending('bind-dynamic', `listen-address=127.0.0.1,${LAN},10.88.0.1`), RESTART],
    /forwards port 53/,
  ],
  [
    'dnsmasq on a public host',
    factsWith(DNSMASQ, PUBLIC),
    [appending('bind-dynamic', 'listen-address=127.0.0.1,10.88.0.1'), RESTART],
    /private addresses/,
  ],
  [
    'dnsmasq behind the NAT of a cloud',
    factsWith(DNSMASQ, LAN, PUBLIC),
    [appending('bind-dynamic', 'listen-address=127.0.0.1,10.88.0.1'), RESTART],
    /private addresses/,
  ],
  [
    'dnsmasq that names its interfaces',
    factsWith({ dnsmasq: { ...DNSMASQ.dnsmasq, isRestricted: true } }),
    [appending('bind-dynamic'), RESTART],
    /its config/,
  ],
  ['dnsmasq without a file', factsWith({ dnsmasq: { file: null, isRestricted: false } }), [RESTART], /--bind-dynamic/],
  ['Pi-hole', factsWith({ program: 'pihole-FTL' }), [expect.stringMatching(/eth0 .*BIND$/), RESTART], /forwards/],
  [
    'Pi-hole on a public host',
    factsWith({ program: 'pihole-FTL' }, PUBLIC),
    [RESTART],
    /such as 127.0.0.1, 10.88.0.1\./,
  ],
  ['a container', factsWith({ program: 'conmon' }), [], /-p 192.168.1.2:53:53\/udp/],
  ['another server', factsWith({ program: 'unbound', unit: null }), [], /192.168.1.2/],
])('the cure for %s', (_name, facts, commands, phrase) => {
  const [finding] = podmanResolver(facts)
  expect(commandsOfSteps(finding)).toEqual([...commands, RELOAD])
  expect(String(finding!.remedy)).toMatch(phrase)
})

test('the cure starts the containers that Podman could not start, and no others', () => {
  const inState = (name: string, State: InspectedContainer['State']) =>
    containerOf({ ...inspected({ name }, State.Pid), State })!
  const containers = [
    inState('web', { Pid: 0, Error: 'aardvark-dns failed to start' }),
    inState('stopped', { Pid: 0, Error: '' }),
    inState('running', { Pid: 7, Error: 'aardvark-dns failed to start' }),
  ]
  const [finding] = podmanResolver({ ...factsWith(DNSMASQ), engine: { containers } } as unknown as Facts)
  expect(commandsOfSteps(finding).at(-1)).toBe('podman start web')
})
