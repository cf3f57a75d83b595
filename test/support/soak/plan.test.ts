// The plan of a soak, and the arguments of `npm run test:part -- soak` from which it is made.
import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { ROOT } from '../rules/source-tree.ts'
import { EVENT_LANES, planSoak, WITNESS } from './plan.ts'

test('the same seed gives the same events, a longer soak continues them, and the next seed gives others', () => {
  const short = planSoak(7, 2)
  expect(planSoak(7, 20).slice(0, short.length)).toEqual(short)
  expect(planSoak(8, 2)).not.toEqual(short)
})

test.each([1, 2, 5, 20])('a soak of %i minutes lasts at least that long, and has each kind of event', (minutes) => {
  const rounds = planSoak(minutes, minutes)
  const kinds = new Set(rounds.flatMap(({ events }) => events.map(({ kind }) => kind)))
  expect(rounds.reduce((sum, { seconds }) => sum + seconds, 0)).toBeGreaterThanOrEqual(60 * minutes)
  expect([...kinds].sort()).toEqual(Object.keys(EVENT_LANES).sort())
})

test('no event affects the witness or an absent host', () => {
  for (const { absence, events } of planSoak(3, 200)) {
    const hosts = events.filter(({ kind }) => EVENT_LANES[kind] !== 'store').map(({ target }) => target)
    expect([...hosts, absence?.host]).not.toContain(WITNESS)
    expect(hosts).not.toContain(absence?.host)
  }
})

test.each([
  ['--seed=abc', '--seed must be a whole number from 0 to 4294967295, not "abc"'],
  ['--minutes=0', '--minutes must be a whole number from 1 to 1440, not "0"'],
  ['--backend=udp', '--backend must be vxlan or wireguard, not "udp"'],
  ['--hours=1', "Unknown option '--hours'"],
])('the argument %s is refused before anything starts', (argument, message) => {
  const program = `${ROOT}/test/support/soak/run-soak.mjs`
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, argument], { encoding: 'utf8' })
  expect({ status, stdout }).toEqual({ status: 2, stdout: '' })
  expect(stderr).toContain(message)
  expect(stderr).toContain('usage: npm run test:part -- soak')
})
