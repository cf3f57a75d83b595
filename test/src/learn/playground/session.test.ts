// The playground loses no work unasked, hands out only the fault, and agrees with its own advice.
import { expect, it } from 'vitest'
import { FIRST_PING, Session } from '../../../../src/learn/playground/session.ts'
import { exerciseScenario, exerciseScript } from '../../../../src/learn/simulation/exercises.ts'
import { decodeLink, handoutLink } from '../../../../src/learn/simulation/link-format.ts'
import { type Action, DEFAULT_SCENARIO, type LinkSettings } from '../../../../src/learn/simulation/scenario.ts'

const SPOOF = exerciseScenario('spoof', 7)
const REPAIRS = exerciseScript(SPOOF).solution
const session = new Session()

function after(actions: readonly Action[], scenario = DEFAULT_SCENARIO): Session {
  session.load({ ...scenario, actions })
  return session
}

const link = (settings: Partial<LinkSettings>): Action => ({ kind: 'link', from: 'host2', to: 'host1', ...settings })

it('has work once the user has acted, until an exercise is solved', () => {
  expect(new Session().hasWork).toBe(false)
  expect(after([FIRST_PING]).hasWork).toBe(false)
  expect(after([FIRST_PING, link({ isBlocked: true })]).hasWork).toBe(true)
  expect(after([FIRST_PING], { ...DEFAULT_SCENARIO, setup: { hosts: 5, encapsulation: 'udp' } }).hasWork).toBe(true)
  expect([[], [FIRST_PING], REPAIRS].map((actions) => after(actions, SPOOF).hasWork)).toEqual([false, true, false])
})

it('hands an exercise out without the actions and the questions of the lecturer', () => {
  const url = new URL(
    handoutLink('http://x/p#view=why&from=pod2.1&filter=icmp&lang=zh', { ...SPOOF, actions: REPAIRS }),
  )
  const { scenario, ...others } = Object.fromEntries(new URLSearchParams(url.hash.slice(1)))
  expect(others).toEqual({ why: 'off', lang: 'zh' })
  expect(decodeLink(scenario!)).toEqual({ scenario: SPOOF, position: 0 })
})

it.each(['off', 'peer'] as const)('does not count the repaired sender while a source check is %s', (sourceCheck) => {
  const { simulation } = after([...REPAIRS, { kind: 'configure', host: 'host3', sourceCheck }], SPOOF)
  expect(simulation.check()).toMatchObject({ passed: false, unguarded: ['host3'] })
})

it.each([
  [{ lossPercent: 99 }, true, 'delivered'],
  [{ corruptPercent: 100 }, true, 'delivered'],
  [{ lossPercent: 100 }, false, 'dropped'],
  [{ duplicatePercent: 50, reorderPercent: 50 }, false, 'delivered'],
])('previews %j with chance: %s', (settings, dependsOnChance, end) => {
  const trip = after([FIRST_PING, link(settings)]).previewTrip!
  expect([trip.dependsOnChance, trip.ways.at(-1)!.end]).toEqual([dependsOnChance, end])
})

it.each([
  [626, 'pod1.1', 'Lower the MTU of the hosts to 576.'],
  [625, 'pod1.1', 'Raise the MTU of the link.'],
  [1000, 'host1', 'Raise the MTU of the link.'],
])('advises for a link MTU of %d, towards %s, a change that the forms accept', async (mtuBytes, to, remedy) => {
  const { obstacle } = await after([link({ mtuBytes })]).why({ from: 'pod2.1', to, protocol: 'icmp', sizeBytes: 1400 })
  expect(obstacle?.remedy).toBe(remedy)
})
