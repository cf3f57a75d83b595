// What `leave` does with the data of a member that the store has not removed.

import { expect, test } from 'vitest'
import { planFailedWithdrawal } from '../../../../src/setup/members/member.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'

type Member = Parameters<typeof planFailedWithdrawal>[1]

const FURTHER: Member = { isFirst: false, knownMembers: 3, isForced: false }
const plan = (member: Partial<Member>) => planFailedWithdrawal(new Error('no quorum'), { ...FURTHER, ...member })

test.for<[string, Partial<Member>, string | null]>([
  ['the only member', { isFirst: true, knownMembers: 1 }, null],
  ['a first host without a node', { isFirst: true, knownMembers: 0 }, null],
  ['the first host, with --force', { isFirst: true, isForced: true }, 'init --restore BACKUP'],
  ['a further member, with --force', { isForced: true }, 'remove-node ADDRESS'],
  ['a member that knows no others, with --force', { knownMembers: 0, isForced: true }, 'remove-node ADDRESS'],
])('%s', ([, member, warning]) => {
  expect(plan(member)).toEqual(warning && remedyMatching(warning))
})

test.for<[string, Partial<Member>]>([
  ['the first of two members', { isFirst: true, knownMembers: 2 }],
  ['a further member', {}],
  ['a member that knows no others', { knownMembers: 0 }],
])('%s does not leave without --force', ([, member]) => {
  expect(() => plan(member)).toThrow('this host stays a member of the store: no quorum')
})
