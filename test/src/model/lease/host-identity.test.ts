// What a host is to the holder of a lease or of a membership.
import { expect, test } from 'vitest'
import { type HostRelation, type IdentityEvidence, identifyHost } from '../../../../src/model/lease/host-identity.ts'

const STRANGER: IdentityEvidence = { hasState: false, hasAddress: false, holderMachine: 'a', ownMachine: 'b' }

test.each<[string, HostRelation, Partial<IdentityEvidence>]>([
  ['a host at a new address', 'same', { hasState: true, ownMachine: 'a' }],
  ['a host whose earlier machine is unknown', 'same', { hasState: true, holderMachine: null }],
  ['a host that has lost its state directory', 'same', { hasAddress: true, hasName: true, ownMachine: 'a' }],
  ['a disk in a new board at the old address', 'replacement', { hasState: true, hasAddress: true }],
  ['a disk in a new board at a new address', 'clone', { hasState: true, hasName: true }],
  ['that disk with --same-host', 'replacement', { hasState: true, isConfirmed: true }],
  ['a plain copy beside its original', 'clone', { hasState: true, ownMachine: 'a', isHolderRunning: true }],
  [
    'a copy with --same-host beside its original',
    'clone',
    { hasState: true, isConfirmed: true, isHolderRunning: true },
  ],
  ['a new disk with name and address', 'replacement', { hasAddress: true, hasName: true }],
  ['a new disk with the name', 'replacement', { hasName: true, ownMachine: 'a' }],
  ['a new disk with the address', 'replacement', { hasAddress: true, ownMachine: 'a' }],
  ['a namesake of a host that runs', 'other', { hasName: true, isConfirmed: true, isHolderRunning: true }],
  ['a stranger with --same-host', 'other', { isConfirmed: true }],
])('%s is: %s', (_host, relation, evidence) => {
  expect(identifyHost({ ...STRANGER, ...evidence })).toBe(relation)
})
