// Checks scenarios, which come from links and forms: shapes, ranges, names, and the work that a replay costs.
import { parseIpv4, parseMac, parsePrefix } from '../../../dataplane/index.ts'
import { usageError } from '../../base/errors.ts'
import { isJsonObject } from '../../base/json-object.ts'
import { sanitize } from '../../base/text.ts'
import { BACKENDS } from '../../config/backend-rows.ts'
import { type ClusterState, initialState } from './cluster-state.ts'
import { SIMULATED_EXERCISES } from './exercises.ts'
import { type Action, RANGES, type Scenario, type Setup, SIMULATED_DEVICES } from './scenario.ts'
import { addWork } from './work.ts'

interface Check {
  readonly expected: string
  accepts(value: unknown): boolean
}

type Checks = Readonly<Record<string, Check>>
type Shape = readonly [required: Checks, optional?: Checks]

function integer([least, most]: readonly [number, number]): Check {
  const accepts = (value: unknown) => Number.isInteger(value) && Number(value) >= least && Number(value) <= most
  return { expected: `a whole number from ${least} to ${most}`, accepts }
}

function oneOf(values: readonly unknown[]): Check {
  return { expected: `one of ${values.join(', ')}`, accepts: (value) => values.includes(value) }
}

function parsable(expected: string, parse: (text: string) => unknown): Check {
  return { expected, accepts: (value) => typeof value === 'string' && parse(value) !== null }
}

const OBJECT: Check = { expected: 'an object', accepts: isJsonObject }
const LIST: Check = { expected: 'a list', accepts: Array.isArray }
const BOOLEAN = oneOf([true, false])
const PERCENT = integer(RANGES.percent)
const MTU = integer(RANGES.mtuBytes)
const ADDRESS = parsable('an IPv4 address such as 10.244.1.2', parseIpv4)
const SUBNET = parsable('an IPv4 subnet such as 10.244.1.0/24', parsePrefix)
const MAC = parsable('a MAC such as 0a:00:00:00:00:01', parseMac)

function actionShapes(state: ClusterState): Readonly<Record<Action['kind'], Shape>> {
  const hosts = state.map(({ name }) => name)
  const host = oneOf(hosts)
  const anyHost = oneOf([...hosts, '*'])
  const member = oneOf(state.flatMap(({ members }) => members.map(({ name }) => name)))
  const to: Check = {
    expected: 'a pod, a host or an IPv4 address',
    accepts: (value) => member.accepts(value) || ADDRESS.accepts(value),
  }
  const sourceCheck = oneOf(['strict', 'peer', 'off'])
  const chances = { lossPercent: PERCENT, duplicatePercent: PERCENT, reorderPercent: PERCENT, corruptPercent: PERCENT }
  return {
    send: [
      { protocol: oneOf(['icmp', 'tcp', 'udp']), from: member, to, sizeBytes: integer(RANGES.sizeBytes) },
      { count: integer(RANGES.count), mayFragment: BOOLEAN },
    ],
    configure: [
      { host },
      { mtuBytes: MTU, vni: integer(RANGES.vni), port: integer(RANGES.port), sourceCheck, mac: MAC },
    ],
    'edit-lease': [{ host }, { subnet: SUBNET, publicIp: ADDRESS, mac: MAC }],
    'expire-lease': [{ host }],
    'renew-lease': [{ host }],
    link: [
      { from: anyHost, to: anyHost },
      { ...chances, isBlocked: BOOLEAN, mtuBytes: MTU },
    ],
    'pod-source': [{ pod: member, address: ADDRESS }],
  }
}

function demand(what: string, value: unknown, check: Check): void {
  if (!check.accepts(value)) throw usageError(`${what} must be ${check.expected}`, 'Correct the value in the scenario.')
}

/** Returns a shallow copy without the fields that are `undefined`. */
function checked<T>(what: string, value: unknown, [required, optional]: Shape): T {
  demand(what, value, OBJECT)
  const fields = new Map(Object.entries(value as object).filter(([, field]) => field !== undefined))
  const checks = new Map(Object.entries({ ...required, ...optional }))
  for (const key of new Set([...Object.keys(required), ...fields.keys()])) {
    const check = checks.get(key)
    if (check === undefined)
      throw usageError(`${what} has the unknown field "${sanitize(key)}"`, 'Remove the field from the scenario.')
    demand(`"${key}" of ${what}`, fields.get(key), check)
  }
  return Object.fromEntries(fields) as T
}

/** Returns a copy. `what` names the action in errors. @throws FlanneletteError `usage` */
export function parseAction(value: unknown, state: ClusterState, what: string, shapes = actionShapes(state)): Action {
  const kind = oneOf(Object.keys(shapes))
  demand(what, value, OBJECT)
  demand(`"kind" of ${what}`, (value as Action).kind, kind)
  const [required, optional = {}] = shapes[(value as Action).kind]
  return checked(what, value, [{ kind, ...required }, optional])
}

function hostList(count: number): Check {
  const names: unknown[] = Array.from({ length: count }, (_, index) => `host${index + 1}`)
  const accepts = (value: unknown) =>
    Array.isArray(value) && value.every((name, index) => names.includes(name) && value.indexOf(name) === index)
  return { expected: `a list of different hosts from host1 to host${count}`, accepts }
}

function parseSetup(value: Setup): Setup {
  const hosts = integer(RANGES.hosts)
  demand('"hosts" of the setup', value.hosts, hosts)
  const isExercise = value.exercise !== undefined
  const encapsulation = oneOf(isExercise ? ['vxlan'] : Object.keys(SIMULATED_DEVICES))
  const list = hostList(value.hosts)
  const options = isExercise
    ? { exercise: oneOf(SIMULATED_EXERCISES) }
    : { kernel: list, routed: list, directRouting: BOOLEAN }
  const setup = checked<Setup>('the setup', value, [{ hosts, encapsulation }, options])
  const { hasDirectRouting, forwarders } = BACKENDS[setup.encapsulation]
  if ((setup.directRouting && !hasDirectRouting) || (setup.kernel?.length && !forwarders.includes('kernel'))) {
    throw usageError(
      `the backend "${setup.encapsulation}" supports neither "kernel" nor "directRouting"`,
      'Choose the backend "vxlan", or remove both fields from the setup of the scenario.',
    )
  }
  return structuredClone(setup)
}

/** Returns a copy. @throws FlanneletteError `usage` */
export function parseScenario(value: unknown): Scenario {
  const outer = checked<Scenario>('the scenario', value, [{ setup: OBJECT, seed: integer(RANGES.seed), actions: LIST }])
  const setup = parseSetup(outer.setup)
  const state = initialState({ setup, seed: outer.seed })
  const shapes = actionShapes(state)
  let work = 0
  const actions = outer.actions.map((written, index) => {
    const action = parseAction(written, state, `action ${index + 1}`, shapes)
    work = addWork(work, action)
    return action
  })
  return { setup, seed: outer.seed, actions }
}
