// The scenario in a link: both versions, and the limits that keep a crafted link from freezing a tab.
import { expect, it, onTestFinished, vi } from 'vitest'
import { INPUT_LIMITS } from '../../../../src/base/input-limits.ts'
import { Session } from '../../../../src/learn/playground/session.ts'
import { exerciseScenario, SIMULATED_EXERCISES } from '../../../../src/learn/simulation/exercises.ts'
import { decodeLink, encodeLink } from '../../../../src/learn/simulation/link-format.ts'
import { type Action, DEFAULT_SCENARIO, type Send } from '../../../../src/learn/simulation/scenario.ts'
import { rounds } from '../../../support/seed.ts'
import { randomScenario } from '../../../support/simulation/random-scenario.ts'

const PING: Send = { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes: 84 }
const linkOf = (content: unknown) => Buffer.from(JSON.stringify(content)).toString('base64url')
const withActions = (actions: Action[]) => ({ ...DEFAULT_SCENARIO, actions })

it('reads back what it writes', () => {
  for (let seed = 0; seed < rounds(50); seed++) {
    const content = { scenario: randomScenario(seed), position: 1 }
    expect(decodeLink(encodeLink(content))).toEqual(content)
  }
})

it.each(SIMULATED_EXERCISES)('reads the exercise %s by its name in version 1, and writes its number', (name) => {
  const content = { scenario: exerciseScenario(name, 7), position: 0 }
  expect(decodeLink(linkOf({ version: 1, ...content }))).toEqual(content)
  expect(decodeLink(encodeLink(content))).toEqual(content)
  expect(Buffer.from(encodeLink(content), 'base64url').toString()).not.toContain(name)
})

it.each([0, 7, 1.5])('refuses the exercise %s', (exercise) => {
  const scenario = { ...DEFAULT_SCENARIO, setup: { ...DEFAULT_SCENARIO.setup, exercise } }
  expect(() => decodeLink(linkOf({ version: 2, scenario, position: 0 }))).toThrow('"exercise" of the setup')
})

it.each([
  ['tooLong', 'A'.repeat(INPUT_LIMITS.playgroundLink.most + 1)],
  ['damaged', linkOf('x'.repeat(100_000))],
  ['damaged', Buffer.from('['.repeat(100_000)).toString('base64url')],
  ['otherVersion', linkOf({ version: 3 })],
  ['badPosition', linkOf({ version: 2, scenario: DEFAULT_SCENARIO, position: '1' })],
])('refuses a link as %s', (refusal, text) => {
  expect(decodeLink(text)).toBe(refusal)
})

it('has room for the longest scenario', () => {
  const wordy = { ...PING, to: '192.168.156.100', sizeBytes: 576, count: 1, mayFragment: false }
  const text = encodeLink({ scenario: withActions(Array(20_000).fill(wordy)), position: 1e9 })
  expect(decodeLink(text)).toMatchObject({ position: 20_000 })
})

it('replays a long scenario in slices, which an action ends', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const session = new Session()
  const positions: number[] = []
  session.subscribe(() => positions.push(session.simulation.position))
  session.load(withActions(Array(5).fill({ ...PING, count: 100 })))
  expect([positions, session.goal]).toEqual([[2], 5])
  vi.runAllTimers()
  session.seek(4)
  session.apply(PING)
  vi.runAllTimers()
  expect([positions, session.goal]).toEqual([[2, 4, 5, 2, 3], 3])
})
