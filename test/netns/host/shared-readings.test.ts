// The readings that a start shares are those that a program of their own would give.
import { expect, test } from 'vitest'
import { execIn, ownNamespace } from '../../support/host/own-namespace.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

/** Other processes make each change, so only the kernel can report it. */
const CHANGES = [
  'ip link add eth0 up type bridge; ip address add 192.0.2.1/24 dev eth0',
  'ip route add 10.244.1.0/24 dev eth0; ip route add 10.0.0.0/8 dev eth0; ip route add default dev eth0',
  'ip route add unreachable 10.244.0.0/16 proto 142 metric 7 table 9; ip route add unreachable fd00::/48 metric 7',
  'iptables -N FLANNEL-FWD; iptables -A FORWARD -j FLANNEL-FWD',
  'iptables -F FORWARD; ip link set eth0 mtu 1400',
  'ip link delete eth0',
]

const SCRIPT = `
import { execSync } from 'node:child_process'
import { Iptables } from '${ROOT}/dist/src/host/firewall/iptables.js'
import { readLink } from '${ROOT}/dist/src/host/ip.js'
import { selectRoutes } from '${ROOT}/dist/src/host/routes/route-selection.js'
import { sharedReadings } from '${ROOT}/dist/src/host/shared-readings.js'

const selectors = [{ root: { address: 0x0af40000, length: 16 } }, { type: 'unreachable', metric: 7 }, { proto: 142 }]
const read = async (where) => ({
  mtu: (await readLink('eth0', where))?.mtu,
  routes: await Promise.all(selectors.map(async (one) => (await selectRoutes(one, where)).map(({ dst, table }) => dst + table))),
  rules: (await new Iptables('ipv4', {}, where).listOwnLines('filter')).filter(Boolean),
})
const rounds = { shared: [], own: [] }
await sharedReadings.during(async () => {
  if (!sharedReadings.areShared({})) throw new Error('nothing is shared')
  for (const change of ${JSON.stringify(CHANGES)}) {
    execSync(change)
    rounds.shared.push(await read({}))
    rounds.own.push(await read({ namespace: process.argv[1] }))
  }
})
console.log(JSON.stringify(rounds))`

test('a shared reading shows each change of links, routes and rules at once', () => {
  const namespace = ownNamespace()
  const { shared, own } = JSON.parse(
    execIn(namespace, process.execPath, '--input-type=module', '-e', SCRIPT, namespace),
  )
  expect(shared).toEqual(own)
  expect(new Set(own.map((round: object) => JSON.stringify(round))).size).toBe(CHANGES.length)
})
