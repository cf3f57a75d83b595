// The steps that `leave` plans for each kind of host.
import { expect, test } from 'vitest'
import { type LeaveFacts, planLeave } from '../../../src/setup/leave.ts'

const BARE: LeaveFacts = {
  role: null,
  hasNode: false,
  hasOwnStore: false,
  hasFurtherMember: false,
  isStartedByHand: false,
  isReplaced: false,
}
const NODE: LeaveFacts = { ...BARE, role: 'joined', hasNode: true }
const MEMBER: LeaveFacts = { ...NODE, hasOwnStore: true, hasFurtherMember: true }
const FIRST: LeaveFacts = { ...NODE, role: 'first', hasOwnStore: true }
const HOSTS = {
  'a host without a setup': BARE,
  'a host with a kept store': { ...BARE, hasOwnStore: true },
  'a member without a record': { ...BARE, hasFurtherMember: true },
  'a host whose init was killed': { ...FIRST, hasNode: false },
  'a node': NODE,
  'a node of an external etcd': { ...NODE, role: 'external' },
  'a node with a kept store': { ...NODE, hasOwnStore: true },
  'a member': MEMBER,
  'a member started by hand': { ...MEMBER, isStartedByHand: true },
  'the first host': FIRST,
  'a replaced first host': { ...FIRST, isReplaced: true },
} satisfies Record<string, LeaveFacts>

const ASK = ['refuse-used-containers', 'ask']
const UNDO = ['stop-optional-services', 'remove-container-networks', 'remove-firewall-rules', 'undo-changes']

test.for<[keyof typeof HOSTS, string, string[]]>([
  ['a host without a setup', 'no flag', []],
  ['a host without a setup', '--delete-store', []],
  ['a host with a kept store', 'no flag', []],
  ['a host with a kept store', '--delete-store', ['ask', 'withdraw-first-member', 'delete-store']],
  ['a member without a record', 'no flag', ['warn-of-stray-member']],
  ['a member without a record', '--delete-store', ['warn-of-stray-member']],
  ['a host whose init was killed', 'no flag', ['ask', 'undo-changes', 'note-kept-store']],
  ['a host whose init was killed', '--delete-store', ['ask', 'withdraw-first-member', 'undo-changes', 'delete-store']],
  ['a node', 'no flag', [...ASK, ...UNDO, 'note-kept-store']],
  ['a node', '--delete-store', [...ASK, ...UNDO, 'note-kept-store']],
  ['a node of an external etcd', 'no flag', [...ASK, ...UNDO, 'note-kept-store']],
  ['a node with a kept store', '--delete-store', [...ASK, 'withdraw-first-member', ...UNDO, 'delete-store']],
  ['a member', 'no flag', [...ASK, 'withdraw-member', ...UNDO, 'note-kept-store']],
  ['a member', '--delete-store', [...ASK, 'withdraw-member', ...UNDO, 'note-kept-store']],
  ['a member started by hand', 'no flag', [...ASK, 'keep-member', ...UNDO, 'note-kept-store']],
  ['a member started by hand', '--force', [...ASK, 'keep-member', ...UNDO, 'note-kept-store']],
  ['a member started by hand', '--delete-store', [...ASK, 'withdraw-member', ...UNDO, 'note-kept-store']],
  ['the first host', 'no flag', ['refuse-used-store', ...ASK, ...UNDO, 'note-kept-store']],
  ['the first host', '--force', [...ASK, ...UNDO, 'note-kept-store']],
  ['the first host', '--delete-store', ['refuse-used-store', ...ASK, 'withdraw-first-member', ...UNDO, 'delete-store']],
  ['the first host', '--force --delete-store', [...ASK, 'withdraw-first-member', ...UNDO, 'delete-store']],
  ['a replaced first host', 'no flag', [...ASK, ...UNDO, 'note-kept-store']],
  ['a replaced first host', '--delete-store', [...ASK, ...UNDO, 'delete-store']],
])('%s, with %s', ([host, flags, steps]) => {
  const request = { deletesStore: flags.includes('--delete-store'), isForced: flags.includes('--force') }
  expect(planLeave(HOSTS[host], request)).toEqual(steps)
})
