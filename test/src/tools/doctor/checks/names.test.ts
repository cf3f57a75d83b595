// What doctor says about name servers, copies of flannelette-names, and names that Compose projects share.
import { expect, test } from 'vitest'
import { DOCKER } from '../../../../../src/host/container-engine.ts'
import { containerOf, type InspectedContainer } from '../../../../../src/names/containers.ts'
import {
  nameServers,
  namesCopy,
  peerNameServers,
  refusedNames,
  sharedAliases,
} from '../../../../../src/tools/doctor/checks/names.ts'
import { POD_CHECKS } from '../../../../../src/tools/doctor/checks/pods.ts'
import type { Facts } from '../../../../../src/tools/doctor/facts.ts'
import type { NameFacts, ServiceFacts } from '../../../../../src/tools/doctor/read-names.ts'
import { commandsOfSteps, remedyWithCommands } from '../../../../support/commands/remedy-steps.ts'
import { type ContainerPlan, inspected, replicaOf } from '../../../../support/names/inspected.ts'

const UNIT = '/etc/systemd/system/flannelette-names.service'
const OWN = '10.244.1.0'
const ENGINE = { engine: DOCKER, isRecorded: true, network: null, containers: [], damaged: [] }

const asked = (result: ServiceFacts['questions'][0]['result'], clients: string[] = [], server = OWN) => ({
  server,
  clients,
  result,
})

function factsWith(service: Partial<ServiceFacts>, names: Partial<NameFacts> = {}, isRecorded = true): Facts {
  const healthy = {
    address: OWN,
    isExpected: true,
    isListening: true,
    recordedHolder: null,
    hasDnsmasq: true,
    hasUnit: true,
    questions: [asked([])],
    missing: [],
    refused: [],
    peers: [],
  }
  return {
    engine: { ...ENGINE, isRecorded },
    names: { copies: [], isEnabled: true, service: { ...healthy, ...service }, ...names },
  } as unknown as Facts
}

const DEAD = { questions: [asked('refused'), asked('refused', ['web'])] }
const HOLDER = { address: '0.0.0.0', program: 'unbound', pid: 7, commandLine: [], unit: 'unbound.service' }
const CONFLICT = { holder: HOLDER, cure: 'Move it.', blocksPodman: false }
const MISSING = { missing: [{ name: 'db.one.internal', address: '10.244.1.130', pid: 1 }] }

test.each<[string, Facts, RegExp]>([
  ['responds', factsWith({ questions: [asked([]), asked([], ['web'])] }), /^ok /],
  [
    'is disabled',
    factsWith(DEAD, { isEnabled: false }),
    /^error .* web cannot resolve .*`systemctl enable --now flannelette-names`/,
  ],
  ['has failed', factsWith(DEAD), /^error .*`journalctl .*`systemctl restart flannelette-names`/],
  [
    'lacks dnsmasq',
    factsWith({ ...DEAD, hasDnsmasq: false }),
    /^error .* dnsmasq is missing; Install .*dnsmasq.*`systemctl restart/,
  ],
  ['is silent', factsWith({ questions: [asked('silent')] }), /^error .*a firewall, allow port 53/],
  ['has no unit', factsWith({ ...DEAD, hasUnit: false }), /^error .*`flannelette names`/],
  [
    'is hidden from a container',
    factsWith({ questions: [asked([]), asked('silent', ['web'])] }),
    /^error .* although it responds to this host; Allow port 53/,
  ],
  [
    'is that of an earlier subnet',
    factsWith({ questions: [asked('silent', ['web'], '10.244.7.0')] }),
    /^error .*10.244.7.0 .*; Set dns: \[10.244.1.0\]/,
  ],
  ['lacks a name', factsWith(MISSING), /^error .* does not resolve db.one.internal .*`flannelette names --restart`/],
  ['lacks a name, and knows no engine', factsWith(MISSING, {}, false), /^error .*`flannelette docker-network`/],
  ['is a copy with other rules', factsWith(MISSING, { copies: [UNIT] }), /^ok /],
  ['cannot be asked', factsWith({}, { service: null, problem: 'too slow' }), /^unseen .*: too slow/],
  [
    'has lost its port to a program that responds in its place',
    factsWith({ isListening: false }, { conflict: CONFLICT }),
    /^error unbound \(unbound.service\) has port 53 .*; Move it.*`rm -f \S+ && systemctl restart flannelette-names`/,
  ],
  ['shares its port without harm', factsWith({}, { conflict: CONFLICT }), /^ok /],
  [
    'leaves its port to a program that does not run now',
    factsWith({ ...DEAD, isListening: false, recordedHolder: { ...HOLDER, isOnAllAddresses: true } }),
    /^error .* leaves port 53 to unbound.*`rm -f /,
  ],
  [
    "is off, while another program has the port of Podman's resolver",
    factsWith({}, { service: null, conflict: { ...CONFLICT, blocksPodman: true } }),
    /^warning unbound .*; Move it.*`podman network reload --all`/,
  ],
  [
    'is off, while that of a peer is silent',
    factsWith({ isExpected: false, questions: [{ ...asked('silent', ['web'], '10.244.2.0'), peer: 'two' }] }),
    /^error .*\(on two\): `flannelette doctor`/,
  ],
  ['has no tunnel', factsWith({ address: null }), /^error .* need a tunnel/],
])('a name server that %s', (_name, facts, pattern) => {
  const lines = nameServers(facts).map(({ severity, message, remedy }) => `${severity} ${message}; ${remedy}`)
  expect(lines).toEqual([expect.stringMatching(pattern)])
})

test('a closed firewall may hide the remedy for a failed query, but not that for a busy port', () => {
  const { causes: ofCheck = [] } = POD_CHECKS.find(({ id }) => id === 'name-server')!
  const causesOf = (facts: Facts) => [...ofCheck, ...(nameServers(facts)[0]!.causes ?? [])]
  expect(causesOf(factsWith({ questions: [asked([]), asked('silent', ['web'])] }))).toContain('pods-dns')
  expect(causesOf(factsWith({ isListening: false }, { conflict: CONFLICT }))).not.toContain('pods-dns')
})

test('the remedy for a busy port starts the containers that Podman could not start, and no others', () => {
  const inState = (name: string, State: InspectedContainer['State']) =>
    containerOf({ ...inspected({ name }, State.Pid), State })!
  const containers = [
    inState('web', { Pid: 0, Error: 'aardvark-dns failed to start' }),
    inState('stopped', { Pid: 0, Error: '' }),
    inState('running', { Pid: 7, Error: 'aardvark-dns failed to start' }),
  ]
  const { names } = factsWith({ isListening: false }, { conflict: { ...CONFLICT, blocksPodman: true } })
  const [finding] = nameServers({ names, engine: { ...ENGINE, containers } })
  expect(commandsOfSteps(finding).at(-1)).toBe('podman start web')
})

test('a host that uses no names gets no finding', () => {
  const facts = factsWith({}, { service: null })
  expect([nameServers, peerNameServers, refusedNames].flatMap((check) => check(facts))).toEqual([])
})

test('a peer without a name server, and a refused name, are notes that are always shown', () => {
  const peers = [
    { name: 'two', subnet: '10.244.2.0/24', result: 'refused' as const },
    { name: 'three', subnet: '10.244.3.0/24', result: [] },
  ]
  const facts = factsWith({ peers, refused: [{ message: 'db', remedy: 'rm' }] })
  const shown = { severity: 'note', isAlwaysShown: true }
  expect(peerNameServers(facts)).toMatchObject([{ ...shown, message: expect.stringContaining('responds on two, so') }])
  expect(refusedNames(facts)).toMatchObject([{ ...shown, message: 'db', remedy: 'rm' }])
})

test.each<[string, ContainerPlan[], string[]]>([
  [
    'two projects',
    [replicaOf('shop', 'db'), replicaOf('blog', 'db'), replicaOf('blog', 'web')],
    ['db .*: blog, shop$'],
  ],
  ['replicas', [replicaOf('shop', 'db'), replicaOf('shop', 'db', 2)], []],
  ['a plain container', [replicaOf('shop', 'db'), { name: 'DB' }], ['db .*: a container without one, shop$']],
  ['an image of Compose', [replicaOf('shop', 'db'), { name: 'try', labels: { project: 'blog', service: 'db' } }], []],
  ['an escape sequence', [replicaOf('a\u001b[2J', 'db'), replicaOf('b', 'db')], ['^[ -~]+$']],
])('shared aliases of %s', (_name, plans, patterns) => {
  const containers = plans.map((plan) => containerOf(inspected({ ...plan, address: '10.244.1.130' }, 1))!)
  const findings = sharedAliases({ engine: { ...ENGINE, containers } })
  expect(findings.map(({ message }) => message)).toEqual(patterns.map((pattern) => expect.stringMatching(pattern)))
})

test('the remedy for a copy starts the packaged service only in place of an enabled one', () => {
  const remedies = (copies: string[], isEnabled: boolean) =>
    namesCopy({ names: { copies, isEnabled, service: null } }).map(({ remedy }) => remedy)
  expect(remedies([], true)).toEqual([])
  const reenable = 'systemctl reenable flannelette-names && systemctl restart flannelette-names'
  expect(remedies([UNIT], true)).toEqual([remedyWithCommands(`rm ${UNIT}`, reenable)])
  expect(remedies([UNIT], false)).toEqual([remedyWithCommands(`rm ${UNIT}`, 'systemctl daemon-reload')])
})
