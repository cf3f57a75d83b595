// Draws what the owner of three hosts does. The plan depends only on the seed. Host 0 is the first host.
import { createHash } from 'node:crypto'
import { seededRandom } from '../wire/seeded-random.ts'

export const HOSTS = [0, 1, 2] as const
type HostNumber = (typeof HOSTS)[number]

/** The log events of a start after which the store may stop. The empty one stands for the first. */
const START_EVENTS = ['', 'underlay-chosen', 'lease-acquired'] as const

/** What `init --same-host` has printed when the power fails. */
const PROMOTION_STEPS = ['created the store', 'started etcd', 'ca.pem', 'wrote the options'] as const

export type Operation =
  | {
      readonly kind: 'promote'
      /** Counts the hosts other than the first from 0. */
      readonly survivor: number
      /** True if all nodes become members before the first host is lost. */
      readonly addsMembers: boolean
      /** `early`: the lost host returns before the third has joined the new store. */
      readonly returns: 'never' | 'early' | 'late'
      readonly cutAfter: (typeof PROMOTION_STEPS)[number] | null
    }
  | {
      /** A node is cut off, and takes the place of a first host that still runs. */
      readonly kind: 'split'
      readonly survivor: number
      readonly addsMembers: boolean
      /** The store that the owner prefers afterwards. */
      readonly keeps: 'old' | 'new'
    }
  | { readonly kind: 'backup' | 'replace-token' | 'token-expires' | 'restore-beside-members' }
  | {
      readonly kind: 'new-store'
      readonly moves: boolean
      readonly takesSubnet: boolean
      readonly forgetsFlags: boolean
    }
  | { readonly kind: 'set'; readonly assignment: string }
  | { readonly kind: 'invite' | 'join'; readonly host: HostNumber; readonly at: HostNumber }
  | {
      readonly kind: 'remove' | 'leave' | 'add-member' | 'reboot' | 'upgrade' | 'late-link' | 'link-gone' | 'reload'
      readonly host: HostNumber
    }
  | { readonly kind: 'fresh-disk' | 'clone' | 'older-image'; readonly host: HostNumber }
  | { readonly kind: 'store-stops'; readonly host: HostNumber; readonly after: (typeof START_EVENTS)[number] }
  | { readonly kind: 'move'; readonly host: HostNumber; readonly reboots: boolean }
  | {
      readonly kind: 'restore'
      /** Counts the backups from 0. */
      readonly backup: number
      /** What the first host has lost. Further members lose their store. */
      readonly loss: 'database' | 'store' | 'disk'
      /** The nodes that are off during the restore. */
      readonly off: readonly HostNumber[]
    }

/** What decides which operations are possible. */
interface Model {
  readonly nodes: Set<HostNumber>
  readonly invited: Set<HostNumber>
  readonly members: Set<HostNumber>
  readonly upgraded: Set<HostNumber>
  backups: number
  isEncrypted: boolean
}

type Picker = <T>(choices: readonly T[]) => T
type Choice = readonly [weight: number, operations: readonly Operation[]]

/** Returns the seeds in FLANNELETTE_TEST_SEEDS, or else these. */
export function seedsOr(defaults: string): number[] {
  const seeds = (process.env.FLANNELETTE_TEST_SEEDS ?? defaults).trim().split(/\s+/).map(Number)
  if (seeds.every(Number.isInteger)) return seeds
  throw new Error('FLANNELETTE_TEST_SEEDS must have whole numbers, separated by blanks')
}

function startPlan(seed: string) {
  const random = randomOf(seed)
  const pick: Picker = (choices) => choices[Math.floor(random() * choices.length)]!
  const model: Model = {
    nodes: new Set([0]),
    invited: new Set(),
    members: new Set([0]),
    upgraded: new Set(),
    backups: 0,
    isEncrypted: false,
  }
  const plan: Operation[] = []
  const add = (operation: Operation): void => {
    plan.push(operation)
    update(model, operation)
  }
  const addOneOf = (choices: readonly Choice[]): void => {
    const possible = choices.filter(([, operations]) => operations.length > 0)
    add(pick(pick(possible.flatMap(([weight, operations]) => Array.from({ length: weight }, () => operations)))))
  }
  return { plan, model, pick, add, addOneOf }
}

/** Draws only what gives, ends or must keep a login. The plan ends with a restore. */
export function planLoginOperations(seed: number, count: number): Operation[] {
  const { plan, model, pick, add, addOneOf } = startPlan(`logins of ${seed}`)
  add({ kind: 'join', host: 1, at: 0 })
  add({ kind: 'backup' })
  while (plan.length < count - 1) {
    const nodes = [...model.nodes]
    const others = nodes.filter((host) => host !== 0)
    const plainNodes = nodes.filter((host) => !model.members.has(host))
    const absent = HOSTS.filter((host) => !model.nodes.has(host))
    const at = pick([...model.members])
    addOneOf([
      [5, absent.map((host) => ({ kind: pick(['join', 'join', 'invite'] as const), host, at }))],
      [2, others.map((host) => ({ kind: 'leave', host }))],
      [3, others.map((host) => ({ kind: 'remove', host }))],
      [2, [{ kind: 'token-expires' }]],
      [2, nodes.map((host) => ({ kind: 'reboot', host }))],
      [3, movableIn(model).map((host) => ({ kind: 'move', host, reboots: pick([true, false]) }))],
      [1, plainNodes.map((host) => ({ kind: 'add-member', host }))],
      [1, [{ kind: 'backup' }]],
      [1, [drawRestore(model, pick)]],
    ])
  }
  add(drawRestore(model, pick))
  return plan
}

/** A store of two members has no quorum while one of them moves. */
function movableIn({ nodes, members }: Model): HostNumber[] {
  return [...nodes].filter((host) => members.size !== 2 || !members.has(host))
}

/** Each plan begins with a second node and a backup, and ends with a loss of the first disk, and then with a promotion. */
export function planOperations(seed: number, count: number): Operation[] {
  const { plan, model, pick, add, addOneOf } = startPlan(String(seed))
  add({ kind: pick(['invite', 'join'] as const), host: 1, at: 0 })
  add({ kind: 'backup' })
  while (plan.length < count - 1) addOneOf(choicesIn(model, pick))
  const others = [1, 2] as const
  const ending = drawRestore(model, pick)
  if (pick([true, true, false])) {
    // The new store has another CA, so the earlier backups are of no use.
    const flip = (): boolean => pick([true, false])
    if (flip()) add(ending)
    add({ kind: 'new-store', moves: flip(), takesSubnet: flip(), forgetsFlags: flip() })
  } else {
    add(ending)
    for (const host of others) if (!model.nodes.has(host)) add({ kind: 'join', host, at: 0 })
    add({ kind: 'backup' })
    for (const host of others) add({ kind: 'add-member', host })
    add({ kind: 'restore-beside-members' })
  }
  for (const host of others) if (!model.nodes.has(host)) add({ kind: pick(['invite', 'join'] as const), host, at: 0 })
  add(drawPromotion(pick))
  return plan
}

export interface NameEvent {
  readonly kind: 'leave-and-join' | 'prune' | 'rename-host' | 'rename-project'
  /** Counts the nodes from 0, and wraps around. */
  readonly host: number
}

/** Returns a function that draws what happens to the application after the operation with this index. */
export function planNameEvents(seed: number): (index: number) => NameEvent[] {
  const random = randomOf(`names of ${seed}`)
  return (index) => {
    const kinds = (['prune', 'rename-host', 'rename-project'] as const).filter(() => random() < 0.12)
    const events = kinds.map((kind): NameEvent => ({ kind, host: Math.floor(random() * HOSTS.length) }))
    return index === 0 && random() < 0.7 ? [...events, { kind: 'leave-and-join', host: 1 }] : events
  }
}

/** Returns a function that decides before each step of the owner whether a pause comes first. */
export function planPauses(seed: number): () => boolean {
  const random = randomOf(`days of ${seed}`)
  return () => random() < 0.5
}

/** Neighbouring seeds of the generator begin with nearly the same number. */
function randomOf(seed: string): () => number {
  return seededRandom(createHash('sha256').update(seed).digest().readUInt32BE())
}

function drawPromotion(pick: Picker): Operation {
  const hosts = { survivor: pick([0, 1]), addsMembers: pick([true, false, false]) }
  const returns = pick(['never', 'early', 'late'] as const)
  const cutAfter = pick([null, pick(PROMOTION_STEPS)])
  const keeps = pick([null, null, 'old', 'new'] as const)
  return keeps === null ? { kind: 'promote', ...hosts, returns, cutAfter } : { kind: 'split', ...hosts, keeps }
}

function choicesIn(model: Model, pick: Picker): Choice[] {
  const nodes = [...model.nodes]
  const members = [...model.members]
  const absent = HOSTS.filter((host) => !model.nodes.has(host))
  const plainNodes = nodes.filter((host) => !model.members.has(host))
  const oldMembers = members.filter((host) => !model.upgraded.has(host))
  const isMixed = oldMembers.length > 0 && oldMembers.length < members.length
  const movable = movableIn(model)
  const at = pick(isMixed ? oldMembers : members)
  const backend = model.isEncrypted ? 'vxlan' : 'wireguard'
  return [
    [isMixed ? 12 : 1, absent.map((host) => ({ kind: 'invite', host, at }))],
    [1, absent.map((host) => ({ kind: 'join', host, at }))],
    [2, [...model.invited].map((host) => ({ kind: 'remove', host }))],
    [4, plainNodes.map((host) => ({ kind: 'add-member', host }))],
    [members.length > 1 ? 8 : 1, oldMembers.map((host) => ({ kind: 'upgrade', host }))],
    [1, members.map((host) => ({ kind: 'reboot', host }))],
    [model.isEncrypted ? 1 : 3, [{ kind: 'set', assignment: `Backend.Type=${backend}` }]],
    [1, [{ kind: 'set', assignment: `Backend.MTU=${pick([1380, 1400])}` }]],
    [4, movable.map((host) => ({ kind: 'move', host, reboots: pick([true, false]) }))],
    [2, nodes.filter((host) => host !== 0).map((host) => ({ kind: 'late-link', host }))],
    [1, nodes.map((host) => ({ kind: 'link-gone', host }))],
    [1, nodes.map((host) => ({ kind: 'reload', host }))],
    [3, movable.filter((host) => host !== 0).map((host) => ({ kind: 'fresh-disk', host }))],
    [members.length > 1 ? 6 : 2, nodes.map((host) => ({ kind: 'clone', host }))],
    // Raft does not allow that one of several members forgets what it has confirmed.
    [3, (members.length === 1 ? nodes : plainNodes).map((host) => ({ kind: 'older-image', host }))],
    [3, nodes.filter((host) => host !== 0).map((host) => ({ kind: 'store-stops', host, after: pick(START_EVENTS) }))],
    [1, [{ kind: 'replace-token' }]],
    [2, [{ kind: 'backup' }]],
    [1, [drawRestore(model, pick)]],
  ]
}

function drawRestore({ backups, nodes }: Model, pick: Picker): Operation {
  return {
    kind: 'restore',
    backup: pick(Array.from({ length: backups }, (_, index) => index)),
    loss: pick(['database', 'store', 'disk'] as const),
    off: [...nodes].filter((host) => host !== 0 && pick([true, false])),
  }
}

function update(model: Model, operation: Operation): void {
  const { nodes, invited, members, upgraded } = model
  switch (operation.kind) {
    case 'invite':
      nodes.add(operation.host)
      invited.add(operation.host)
      break
    case 'join':
      nodes.add(operation.host)
      break
    case 'remove':
    case 'leave':
      for (const hosts of [nodes, invited, members]) hosts.delete(operation.host)
      break
    case 'add-member':
      if ([...members].every((host) => upgraded.has(host))) upgraded.add(operation.host)
      members.add(operation.host)
      break
    case 'upgrade':
      upgraded.add(operation.host)
      break
    case 'set':
      if (operation.assignment.startsWith('Backend.Type')) model.isEncrypted = !model.isEncrypted
      break
    case 'backup':
      model.backups++
      break
    case 'restore':
      members.clear()
      members.add(0)
      break
  }
}
