// Every pair of state and event of a config change, and what the next process finds after a crash behind each effect.
import { describe, expect, test } from 'vitest'
import {
  nextRollout,
  type RolloutEffect,
  type RolloutEvent,
  type RolloutState,
  reasonOf,
} from '../../../../src/daemon/rollout/rollout-state.ts'
import type { ChangeRecord } from '../../../../src/daemon/state/change-record.ts'
import { toWritten } from '../../../../src/model/state/state-directory.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'
import { keyOf } from '../../../support/host/wireguard-leases.ts'

const withBackend = (Backend: object) => JSON.stringify({ Network: '10.244.0.0/16', Backend })
const OLD = withBackend({ Type: 'vxlan' })
const NEW = withBackend({ Type: 'vxlan', Port: 4789 })
const OTHER = withBackend({ Type: 'udp' })
const ENCRYPTED = withBackend({ Type: 'wireguard' })
const withKey = (key: number) => withBackend({ Type: 'wireguard', PSK: keyOf(key) })
const NOW_MS = 1000

const lease = hostLease(1, '10.244.1.0/24')
const persisted = { lease, config: OLD }
const record: ChangeRecord = { WorkingConfig: OLD, WorkingLease: toWritten(lease), TriedConfig: NEW }
const reason = 'the port is in use'

const STATES = {
  stable: { state: 'stable' },
  holding: { state: 'holding' },
  checking: { state: 'checking', config: NEW, reason: null },
  rejected: { state: 'rejected', config: NEW, reason, recheckAtMs: NOW_MS + 1 },
  trying: { state: 'trying', record, deadlineMs: 30_000, isReplacement: false },
  replacing: { state: 'trying', record, deadlineMs: 30_000, isReplacement: true },
  'rolled-back': { state: 'rolled-back', config: NEW, reason, isInStore: true },
  ended: { state: 'ended' },
} satisfies Record<RolloutState['state'] | 'replacing', RolloutState>

type StateName = keyof typeof STATES
/** The next state and the effects, by the present state. A state that is not named stays, without an effect. */
type Outcomes = Partial<Record<StateName, string>>

function outsideTrials(outcome: string): Outcomes {
  const names: StateName[] = ['stable', 'holding', 'checking', 'rejected', 'rolled-back']
  return Object.fromEntries(names.map((name) => [name, outcome]))
}

const inTrials = (outcome: string): Outcomes => ({ trying: outcome, replacing: outcome })
const FAILS = { ...outsideTrials('ended'), replacing: 'ended write-record' }
const CHECKS = 'checking check-start'
const UNDONE = 'stable log-undone'

type Table = { [Type in RolloutEvent['type']]: [Omit<Extract<RolloutEvent, { type: Type }>, 'type'>, Outcomes][] }

const TABLE: Table = {
  'record-found': [
    [{ record, persisted }, outsideTrials('rolled-back log-failure remove-record')],
    [
      { record, persisted: { lease, config: NEW } },
      outsideTrials('rolled-back restore-lease log-failure remove-record'),
    ],
    [{ record, persisted: { lease, config: OTHER } }, outsideTrials('stable remove-record')],
    [{ record, persisted: { ...persisted, isLost: true } }, outsideTrials('stable remove-record')],
  ],
  'failure-inherited': [
    [{ reason, failed: { config: NEW, wasTried: true } }, outsideTrials('rolled-back')],
    [{ reason, failed: { config: NEW, wasTried: false } }, outsideTrials('rejected')],
  ],
  replacing: [
    [{ config: NEW, persisted }, outsideTrials('trying write-record')],
    [{ config: NEW, persisted: null }, {}],
  ],
  'config-read': [
    [
      { config: NEW, persisted },
      { ...outsideTrials('trying write-record'), 'rolled-back': 'rolled-back' },
    ],
    [{ config: OTHER, persisted }, outsideTrials('trying write-record')],
    [
      { config: OLD.toLowerCase(), persisted },
      { ...outsideTrials('stable'), 'rolled-back': 'rolled-back' },
    ],
  ],
  'config-invalid': [
    [{}, { ...outsideTrials('holding'), ...inTrials('holding remove-record'), 'rolled-back': 'rolled-back' }],
  ],
  forwarding: [[{}, inTrials('stable remove-record')]],
  'start-failed': [
    [
      { reason, isUsageError: false, persisted },
      { ...FAILS, trying: 'rolled-back write-record log-failure remove-record' },
    ],
    [
      { reason, isUsageError: false, persisted: { lease, config: NEW } },
      { ...FAILS, trying: 'rolled-back write-record restore-lease log-failure remove-record' },
    ],
    [
      { reason, isUsageError: true, persisted },
      { ...FAILS, trying: 'ended remove-record' },
    ],
  ],
  'takeover-failed': [[{}, inTrials('stable remove-record')]],
  stopped: [[{}, { checking: 'stable', trying: 'stable remove-record' }]],
  'store-differs': [
    [
      { config: NEW, mayApply: true },
      { stable: CHECKS, holding: CHECKS },
    ],
    [
      { config: OTHER, mayApply: true },
      { ...outsideTrials(CHECKS), checking: 'checking' },
    ],
    [{ config: OTHER, mayApply: false }, {}],
  ],
  'store-agrees': [
    [{ hasFailedPod: false }, { ...outsideTrials('stable'), rejected: UNDONE, 'rolled-back': UNDONE }],
    [{ hasFailedPod: true }, { holding: 'stable', checking: 'stable', 'rolled-back': 'rolled-back' }],
  ],
  'check-passed': [[{}, { checking: 'stable restart' }]],
  'check-failed': [[{ reason, running: OLD }, { checking: 'rejected log-failure' }]],
}

/** The config in lease.json, and change.json. */
interface Disk {
  readonly config: string
  readonly record: ChangeRecord | null
}

function applyEffect(disk: Disk, effect: RolloutEffect): Disk {
  if (effect.type === 'write-record') return { ...disk, record: effect.record }
  if (effect.type === 'remove-record') return { ...disk, record: null }
  return effect.type === 'restore-lease' ? { ...disk, config: effect.record.WorkingConfig } : disk
}

/** Returns the configs that the node may end up with if its process dies after any effect, and so does the next process. */
function configsAfterCrashes(disk: Disk, effects: readonly RolloutEffect[], crashes = 2): string[] {
  if (crashes === 0) return [effects.reduce(applyEffect, disk).config]
  const configs = new Set<string>()
  for (let done = 0; done <= effects.length; done++) {
    const left = effects.slice(0, done).reduce(applyEffect, disk)
    for (const config of configsAfterCrashes(left, recoveryOf(left), crashes - 1)) configs.add(config)
  }
  return [...configs]
}

function recoveryOf({ record, config }: Disk): readonly RolloutEffect[] {
  if (record === null) return []
  return nextRollout(STATES.stable, { type: 'record-found', record, persisted: { lease, config } }, NOW_MS)[1]
}

describe.each(Object.keys(STATES) as StateName[])('in the state %s', (name) => {
  const current: RolloutState = STATES[name]
  test.each(Object.keys(TABLE) as RolloutEvent['type'][])('%s has its effects, and survives a crash', (type) => {
    for (const [fields, outcomes] of TABLE[type]) {
      const event = { type, ...fields } as RolloutEvent
      const [next, effects] = nextRollout(current, event, NOW_MS)
      expect([next.state, ...effects.map((effect) => effect.type)].join(' ')).toBe(outcomes[name] ?? current.state)
      if (outcomes[name] === undefined) expect(next).toEqual(current)

      const hasRecord = current.state === 'trying' || type === 'record-found'
      const config = ('persisted' in event ? event.persisted?.config : undefined) ?? OLD
      const disk = { config, record: hasRecord ? record : null }
      const working = hasRecord && config === NEW ? OLD : config
      expect(configsAfterCrashes(disk, effects)).toEqual([working])
      if (next.state === 'ended') continue
      expect(effects.reduce(applyEffect, disk).record).toEqual(next.state === 'trying' ? next.record : null)
    }
  })
})

describe('a change that turns encryption on', () => {
  const encrypting = { ...record, TriedConfig: ENCRYPTED }
  const failWith = (config: string, isReplacement = false) => {
    const event = { type: 'start-failed', reason, isUsageError: false, persisted: { lease, config } } as const
    return nextRollout({ ...STATES.trying, record: encrypting, isReplacement }, event, NOW_MS)
  }

  test.each([false, true])(
    'is never rolled back once the node has started with it (replacement: %s)',
    (isReplacement) => {
      const [, effects] = failWith(ENCRYPTED, isReplacement)
      expect(configsAfterCrashes({ config: ENCRYPTED, record: encrypting }, effects)).toEqual([ENCRYPTED])
    },
  )

  test('and fails before that is reported as a tunnel without encryption', () => {
    const [rolledBack] = failWith(OLD)
    const checking = { ...STATES.checking, config: ENCRYPTED }
    const [rejected] = nextRollout(checking, { type: 'check-failed', reason, running: OLD }, NOW_MS)
    expect(reasonOf(rolledBack)).toContain('not encrypted')
    expect(reasonOf(rejected)).toContain('not encrypted')
  })
})

describe.each([
  ['sets a PSK', ENCRYPTED, withKey(1)],
  ['replaces the PSK', withKey(1), withKey(2)],
])('a change that %s', (_name, WorkingConfig, TriedConfig) => {
  const disk = { config: TriedConfig, record: { ...record, WorkingConfig, TriedConfig } }

  test.each([false, true])('is never rolled back after the node has used it (replacement: %s)', (isReplacement) => {
    const started = { lease, config: TriedConfig }
    const event = { type: 'start-failed', reason, isUsageError: false, persisted: started } as const
    const [next, effects] = nextRollout({ ...STATES.trying, record: disk.record, isReplacement }, event, NOW_MS)
    expect(next.state).toBe(isReplacement ? 'ended' : 'stable')
    expect(configsAfterCrashes(disk, effects)).toEqual([TriedConfig])
  })
})
