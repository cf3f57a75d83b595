// The copy of firewalld's default zone in our zone.
import { expect, test } from 'vitest'
import { type Setting, without } from '../../../../src/host/firewall/firewalld-settings.ts'
import { planCopy } from '../../../../src/setup/firewall/zone-copy.ts'

const OURS = 'zone flannelette'
const DENY = 'rule family="ipv4" source address="10.244.7.0/24" reject'
/** As `doctor` prints it for multicast. */
const OF_OWNER = 'rule priority="-1" family="ipv4" port port="8473" protocol="udp" accept'

/** An entry is a rich rule, or a list and a value. */
function zone(object: string, entries: readonly string[]): Setting[] {
  return entries.map((entry) => {
    const [list = '', value = ''] = entry.startsWith('rule ') ? ['rich-rule', entry] : entry.split(' ')
    return { object, list, value }
  })
}

/** Returns our zone after an update. */
function follow(original: readonly string[], present: readonly Setting[] = []): Setting[] {
  const { wanted, stale } = planCopy(zone('zone public', original), present, OURS)
  return without([...present, ...wanted], stale)
}

test('each open port and each rule is copied, in the order in which firewalld evaluates them', () => {
  const copy = follow([
    'service ssh',
    'port 8000-8010/tcp',
    'source-port 68/udp',
    'protocol igmp',
    'interface eth0',
    'rule priority="32767" family="ipv4" source address="10.0.0.0/8" drop',
    'rule family="ipv4" source address="10.8.0.0/24" masquerade',
    DENY,
    'rule priority="-5" service name="http" accept limit value="1/s"',
  ])
  expect(copy.map(({ value }) => value).sort()).toEqual([
    'rule priority="24800" service name="http" accept limit value="1/s"',
    'rule priority="24801" family="ipv4" source address="10.244.7.0/24" reject',
    'rule priority="24802" port port="8000-8010" protocol="tcp" accept',
    'rule priority="24802" protocol value="igmp" accept',
    'rule priority="24802" service name="ssh" accept',
    'rule priority="24802" source-port port="68" protocol="udp" accept',
    'rule priority="24803" family="ipv4" source address="10.0.0.0/8" drop',
    'rule priority="24999" family="ipv4" source address="127.0.0.1" drop',
  ])
})

const ORIGINALS = [[], ['service ssh'], ['service ssh', 'port 80/tcp'], ['port 80/tcp', DENY]]

test.each(ORIGINALS.flatMap((before) => ORIGINALS.map((after) => [before, after])))(
  'the copy follows from %j to %j, and what the owner has added to our zone stays',
  (before, after) => {
    const added = zone(OURS, ['port 5432/tcp', 'service ssh', OF_OWNER, DENY])
    const result = follow(after, [...follow(before), ...added])
    expect(new Set(result)).toEqual(new Set([...follow(after), ...added]))
  },
)

test('the literal copy of 0.12.0 is replaced, also a port that the default zone has closed since', () => {
  const original = ['service ssh', DENY]
  const result = follow(original, zone(OURS, [...original, 'port 80/tcp', OF_OWNER]))
  expect(result).toEqual([...zone(OURS, [OF_OWNER]), ...follow(original)])
})
