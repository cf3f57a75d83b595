// The quorum and the problems of a store, from the states and versions of its members.

import { expect, test } from 'vitest'
import { remedyText } from '../../../../src/base/remedy.ts'
import type { HealthState, MemberHealth } from '../../../../src/model/status/store-health.ts'
import { evaluateStore } from '../../../../src/setup/members/problems.ts'
import { commandsOfSteps, remedyMatching } from '../../../support/commands/remedy-steps.ts'

function member(index: number, state: HealthState, version: string | null): MemberHealth {
  return { address: `192.0.2.${index + 1}`, isThisHost: index === 0, state, version }
}

test.each<[HealthState[], boolean | null, string[]]>([
  [['healthy', 'healthy', 'healthy'], true, []],
  [['healthy', 'unreachable', 'unreachable'], true, ['1 of 3 members answers']],
  [['waiting', 'unreachable'], false, ['lost its quorum']],
  [['unhealthy', 'unhealthy', 'unhealthy'], false, ['lost its quorum']],
  [['unreachable', 'unreachable', 'unreachable'], null, []],
  [['full'], true, ['is full']],
])('members that are %j have the quorum %s', (states, hasQuorum, messages) => {
  const members = states.map((state, index) => member(index, state, null))
  const problems = messages.map((message) => ({ message: expect.stringContaining(message) }))
  expect(evaluateStore(members, null)).toMatchObject({ hasQuorum, problems })
})

test.each([
  ['3.5.16', ['3.4.23', '3.4.23'], 'warning', 'still runs 3.4.23'],
  ['3.5.16', ['3.5.16', '3.5.16'], 'warning', 'a file that was replaced'],
  ['3.6.14', ['3.5.26', '3.5.33'], 'warning', 'still runs 3.5.26'],
  ['3.6.14', ['3.5.33', '3.5.16'], 'error', 'all must run 3.5.26 or later first'],
  ['3.6.14', ['3.4.23', '3.4.23'], 'error', 'cannot skip a minor version'],
  ['3.4.23', ['3.5.16', '3.5.16'], 'error', 'an older minor version'],
])('etcd %s, installed under members with %j, is a problem of severity %s', (version, versions, severity, message) => {
  const path = '/usr/bin/etcd'
  const members = versions.map((running, index) => member(index, 'healthy', running))
  const local = { running: { path, isReplaced: true }, installed: { path, version }, packageVersion: null }
  const { problems } = evaluateStore(members, local)
  expect(problems).toMatchObject([{ severity, message: expect.stringContaining(message) }])
  expect(commandsOfSteps(problems[0]).includes('systemctl restart flannelette-etcd')).toBe(severity === 'warning')
})

test.each([
  ['3.4.23', []],
  ['3.5.33', ['systemctl edit']],
  ['3.6.14', ['Do not start']],
])('etcd %s in PATH, beside a member that runs another file, leads to the advice %j', (version, remedies) => {
  const running = { path: '/usr/bin/etcd', isReplaced: false }
  const local = { running, installed: { path: '/usr/local/bin/etcd', version }, packageVersion: null }
  const { problems } = evaluateStore([member(0, 'healthy', '3.5.16')], local)
  expect(problems).toMatchObject(remedies.map((remedy) => ({ remedy: remedyMatching(remedy) })))
})

test('a member whose first host has a new store is sent there with a token', () => {
  const replaced = { ...member(1, 'unreachable', null), otherStore: 'https://192.0.2.2:2479' }
  const { problems } = evaluateStore([member(0, 'waiting', null), replaced], null)
  expect(commandsOfSteps(problems[0])).toEqual(
    expect.arrayContaining(['flannelette token', 'flannelette join 192.0.2.2:2479 --token TOKEN --same-host']),
  )
})

test('without a quorum the first host may continue as the only member', () => {
  const { problems } = evaluateStore([member(0, 'waiting', null), member(1, 'unreachable', null)], null)
  expect(commandsOfSteps(problems[0])).toContain('flannelette init --only-member')
})

test('if a former member runs another store beside one that works, the owner may keep either', () => {
  const replaced = { ...member(1, 'unreachable', null), otherStore: 'https://192.0.2.2:2479' }
  const { problems } = evaluateStore([member(0, 'healthy', null), replaced, member(2, 'healthy', null)], null)
  expect(remedyText(problems[0]?.remedy)).toMatch(
    /keep this store.* join 192\.0\.2\.1:2479 .*keep the other.* join 192\.0\.2\.2:2479 /,
  )
})
