// What `leave` does with the data of a member that the store has not removed.

import { expect, test } from 'vitest'
import { planFailedWithdrawal } from '../../../../src/setup/member/member.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'

type Member = Parameters<typeof planFailedWithdrawal>[1]

const FURTHER: Member = { isFirst: false, knownMembers: 3, hasNoLogin: false, isForced: false }
const plan = (member: Partial<Member>) => planFailedWithdrawal(new Error('no quorum'), { ...FURTHER, ...member })

test.for<[string, Partial<Member>, 'delete' | 'keep', string | undefined]>([
  ['the only member', { isFirst: true, knownMembers: 1 }, 'delete', undefined],
  ['a first host without a node', { isFirst: true, knownMembers: 0 }, 'delete', undefined],
  ['the first host, with --force', { isFirst: true, isForced: true }, 'delete', 'init --restore BACKUP'],
  ['a further member, with --force', { isForced: true }, 'delete', 'remove-node ADDRESS'],
  ['a member without a login', { hasNoLogin: true }, 'keep', 'upgrade flannelette'],
  ['a member without a login, with --force', { hasNoLogin: true, isForced: true }, 'keep', 'upgrade flannelette'],
  ['a member that knows no others', { knownMembers: 0 }, 'keep', 'upgrade flannelette'],
  ['a member that knows no others, with --force', { knownMembers: 0, isForced: true }, 'delete', 'remove-node ADDRESS'],
])('%s', ([, member, data, warning]) => {
  expect(plan(member)).toEqual({ data, warning: warning && remedyMatching(warning) })
})

test.for<[string, Partial<Member>]>([
  ['the first of two members', { isFirst: true, knownMembers: 2 }],
  ['a further member', {}],
])('%s does not leave without --force', ([, member]) => {
  expect(() => plan(member)).toThrow('this host stays a member of the store: no quorum')
})
