// Scenarios from links are refused in words unless every field is right.
import { expect, it } from 'vitest'
import { parseScenario } from '../../../../src/learn/simulation/parse-scenario.ts'
import { DEFAULT_SCENARIO } from '../../../../src/learn/simulation/scenario.ts'
import { randomScenario } from '../../../support/simulation/random-scenario.ts'

const PING = { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes: 84 }
const withActions = (...actions: unknown[]) => ({ ...DEFAULT_SCENARIO, actions })
const withSetup = (fields: object) => ({ ...DEFAULT_SCENARIO, setup: { ...DEFAULT_SCENARIO.setup, ...fields } })

it('reads random scenarios back from JSON', () => {
  const scenarios = Array.from({ length: 100 }, (_, seed) => randomScenario(seed))
  expect(JSON.parse(JSON.stringify(scenarios)).map(parseScenario)).toEqual(scenarios)
})

it.each<[string, unknown]>([
  ['the scenario must be an object', null],
  ['"actions" of the scenario must be a list', { ...DEFAULT_SCENARIO, actions: { length: 1e9 } }],
  ['"hosts" of the setup must be a whole number from 2 to 8', withSetup({ hosts: 9 })],
  ['"exercise" of the setup must be one of', withSetup({ exercise: 'constructor' })],
  ['"encapsulation" of the setup must be one of vxlan', withSetup({ exercise: 'vni', encapsulation: 'udp' })],
  ['"kernel" of the setup must be a list of different hosts', withSetup({ kernel: ['host1', 'host1'] })],
  ['"routed" of the setup must be a list of different hosts from host1 to host3', withSetup({ routed: ['host4'] })],
  ['"host-gw" supports neither', withSetup({ encapsulation: 'host-gw', directRouting: true })],
  ['unknown field "routed"', withSetup({ exercise: 'vni', routed: ['host1'] })],
  ['action 2 must be an object', withActions(PING, null)],
  ['"kind" of action 1', withActions({ kind: 'toString' })],
  ['unknown field "__proto__"', withActions({ ...PING, ...JSON.parse('{"__proto__":1}') })],
  ['"sizeBytes" of action 1', withActions({ ...PING, sizeBytes: '84' })],
  ['"to" of action 1', withActions({ ...PING, to: 'pod4.1' })],
  ['"host" of action 1', withActions({ kind: 'expire-lease' })],
  ['"mac" of action 1', withActions({ kind: 'edit-lease', host: 'host1', mac: 'x' })],
  ['at most 20000', withActions(...Array(2).fill({ ...PING, sizeBytes: 65535, count: 100 }))],
  ['small exchanges', withActions(...Array(67).fill({ ...PING, protocol: 'tcp', count: 100 }))],
])('refuses: %s', (message, value) => {
  expect(() => parseScenario(value)).toThrow(message)
})
