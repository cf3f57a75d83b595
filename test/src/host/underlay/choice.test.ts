// The table of underlay choices, on answers of `ip` that test/guests/underlay-choice.test.ts has recorded.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parseIpv4 } from '../../../../dataplane/index.ts'
import { outcomeOf, testUnderlayCases } from '../../../support/underlay/cases.ts'
import { RECORDING } from '../../../support/underlay/hosts.ts'

const LINES = readFileSync(RECORDING, 'utf8').split('\n')

/** `edit` changes the text of the answer. */
async function replay<T>(host: string, args: readonly string[], edit = (line: string) => line): Promise<T[]> {
  const line = LINES.find((one) => one.startsWith(`["${host}","${args.join(' ')}",`))
  if (line === undefined) throw new Error('not recorded: RECORD_UNDERLAY=1 npm run test:part -- uml underlay-choice')
  return JSON.parse(edit(line))[2] ?? Promise.reject(new Error('ip failed'))
}

testUnderlayCases(replay)

/** The plain host, on which an address has these flags when it is read for the first time. */
function atFirst(address: string, flags: string) {
  let reads = 0
  const local = `"local":"${address}"`
  return <T>(...args: string[]) => {
    return replay<T>('plain', args, (line) => (reads++ === 0 ? line.replace(local, `${local},${flags}`) : line))
  }
}

test.each([
  ['the previous address', 'was=2001:db8::9', '2001:db8::9'],
  ['the only address', 'iface=eth1', '2001:db8:1::1'],
])('a start waits for duplicate address detection of %s', async (_, input, address) => {
  expect(await outcomeOf(`ipv6 ${input}`, atFirst(address, '"tentative":true'))).toContain(` ${address} `)
})

test('a duplicate address is refused', async () => {
  const outcome = await outcomeOf('ipv6 iface=eth1', atFirst('2001:db8:1::1', '"tentative":true,"dadfailed":true'))
  expect(outcome).toContain('2001:db8:1::1 is in use by another host')
})

const REACH = 'iface-can-reach=203.0.113.5'
const JOINED = '--iface-can-reach 203.0.113.5'
const WAITS = /is not usable, and eth0 is in another network\. .* --iface eth0/

// The routes of the host lead to eth0. The node's last underlay is `ADDRESS/LENGTH INTERFACE FLAGS`.
test.each([
  ['waits for a missing link', REACH, `10.8.0.2/24 wg0 ${JOINED}`, WAITS],
  ['waits while it runs', `running ${REACH}`, `10.8.0.2/24 wg0 ${JOINED}`, WAITS],
  ['waits for a link without an address', REACH, `10.8.0.2/24 wlan0 ${JOINED}`, WAITS],
  ['follows the default route that has chosen its interface', '', '10.8.0.2/24 wlan0', /^eth0 /],
  ['follows that route while it runs', 'running', '10.8.0.2/24 wlan0', /^eth0 /],
  ['does not fall back from a name to a route', `iface=wg0 ${REACH}`, `10.8.0.2/24 wg0 --iface wg0 ${JOINED}`, WAITS],
  ['does not take a larger network for its own', '', '192.0.2.130/28 wg0', WAITS],
  ['stays on a link whose route is late', REACH, `172.16.0.1/24 eth2 ${JOINED}`, /^eth2 .*only --iface moves/],
  ['takes a new address of its own interface', REACH, `10.8.0.2/24 eth2 ${JOINED}`, /^eth2 172.16.0.1 /],
  ['follows its interface into another network', REACH, `10.8.0.2/24 eth0 ${JOINED}`, /^eth0 /],
  ['takes another interface in the same network', REACH, `192.0.2.77/24 end0 ${JOINED}`, /^eth0 /],
  ['moves to an interface that the operator names', `iface=eth0 ${REACH}`, `10.8.0.2/24 wg0 ${JOINED}`, /^eth0 /],
  ['moves when the operator changes the flag', REACH, '10.8.0.2/24 wg0 --iface-can-reach 10.8.0.1', /^eth0 /],
  ['waits with the state of an earlier release', REACH, '10.8.0.2', WAITS],
  ['takes a new address in its network with that state', REACH, '192.0.2.77', /^eth0 /],
  ['returns to the link of the first host with that state', 'iface-can-reach=198.51.100.1', '192.0.2.1', /^eth1 /],
])('a node that has run before %s', async (_, input, was, outcome) => {
  const [address, length, name, ...flags] = was.split(/[ /]/)
  const attachment = name ? { interface: name, prefixLength: Number(length), flags: flags.join(' ') } : undefined
  const last = { address: parseIpv4(address!)!, attachment }
  expect(await outcomeOf(`${input} was=${address}`, (...args) => replay('plain', args), last)).toMatch(outcome)
})

test('a node waits for a VPN of any name that the default route has chosen', async () => {
  const attachment = { interface: 'office', prefixLength: 24, flags: '', isVpn: true }
  const last = { address: parseIpv4('10.8.0.2')!, attachment }
  expect(await outcomeOf('was=10.8.0.2', (...args) => replay('plain', args), last)).toMatch(WAITS)
})
