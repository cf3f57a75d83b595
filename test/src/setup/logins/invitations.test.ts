// The password of an invitation, whose record every node can read.
import { expect, test } from 'vitest'
import { leaseKey } from '../../../../src/model/lease/lease.ts'
import { invitationPassword, newInvitation } from '../../../../src/setup/logins/invitations.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'

function passwordOf({ name = 'db1', nonce = 'first', rootPassword = 'secret' }): string {
  return invitationPassword(newInvitation(name, leaseKey(hostLease(1)), nonce), rootPassword)
}

test.each(['rootPassword', 'name', 'nonce'])('it has 128 bits, and depends on the %s', (input) => {
  expect(passwordOf({})).toMatch(/^[\da-f]{32}$/)
  expect(passwordOf({ [input]: 'other' })).not.toBe(passwordOf({}))
})
