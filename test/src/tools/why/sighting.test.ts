// Which steps of a recorded node count for a packet that a capture has seen.
import { expect, test } from 'vitest'
import { nodeScope } from '../../../../src/tools/why/node-scope.ts'
import type { LastSighting } from '../../../../src/tools/why/path.ts'
import { packetOf } from '../../../../src/tools/why/question.ts'
import { explainPath } from '../../../../src/tools/why/walk.ts'
import { savedRules } from '../../../support/firewall/described-host.ts'
import { NODE_PATHS } from '../../../support/why/damages.ts'
import { loadRecordedHosts, recordedStack } from '../../../support/why/recorded-host.ts'

const HEALTHY = loadRecordedHosts().get('')!
const REQUEST_DROP = '-A FORWARD -d 10.244.2.2 -j DROP'
const REPLY_DROP = '-A FORWARD -s 10.244.2.2 -j DROP'
const TUNNEL_DROP = '-A OUTPUT -p udp --dport 8472 -j DROP'
const OPEN_ACCEPT = '-A FORWARD -m conntrack --ctstate ESTABLISHED -j ACCEPT'

async function follow(rules: readonly string[], point: string, isOpen = false) {
  const [leg, direction, device] = point.split(' ')
  const sighting = { leg, direction, device, node: 'node1' } as LastSighting
  const stack = { ...(await recordedStack(HEALTHY.tables)), ruleset: savedRules('ipv4', ...rules) }
  return explainPath(nodeScope(stack), packetOf(...NODE_PATHS.outward, { tcp: 9, isOpen }), { sighting })
}

test.each([
  [REQUEST_DROP, 'request in veth2', 'next'],
  [REQUEST_DROP, 'request in cni0', 'next'],
  [REQUEST_DROP, 'request out flannel.1', 'none'],
  [REQUEST_DROP, 'reply in flannel.1', 'none'],
  [TUNNEL_DROP, 'request in cni0', 'beyond'],
  [TUNNEL_DROP, 'request out flannel.1', 'next'],
  [REPLY_DROP, 'request out flannel.1', 'beyond'],
  [REPLY_DROP, 'reply in flannel.1', 'next'],
  [REPLY_DROP, 'reply out veth2', 'none'],
])('with the rule %s and the sighting "%s", the drop is: %s', async (rule, point, expected) => {
  const { obstacle } = await follow([rule], point)
  expect(obstacle === null ? 'none' : obstacle.isNext ? 'next' : 'beyond').toBe(expected)
})

test('a rule behind the one for established connections drops only a new connection', async () => {
  expect(await follow([OPEN_ACCEPT, REQUEST_DROP], 'request in cni0')).toMatchObject({ verdict: 'no' })
  expect(await follow([OPEN_ACCEPT, REQUEST_DROP], 'request in cni0', true)).toMatchObject({ obstacle: null })
})

test('the exit names the peer only for a packet that was seen on the device of its route', async () => {
  expect((await follow([], 'request out flannel.1')).exit).toMatchObject({ peer: { publicIp: '192.0.2.2' } })
  expect((await follow([], 'request out eth0')).exit).toBeUndefined()
})
