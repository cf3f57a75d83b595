// The addresses of nodes in a snapshot.
import { expect, test } from 'vitest'
import { formatLeaseValue } from '../../../../src/model/lease/flannel-json.ts'
import { VACANT_ATTRIBUTES } from '../../../../src/model/lease/vacant-lease.ts'
import { NodeAddressScanner } from '../../../../src/setup/members/find-members.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'

test.each([1, 7, 4096])('they are found in chunks of %i bytes', (size) => {
  const values = [hostLease(1).attributes, VACANT_ATTRIBUTES, hostLease(2).attributes].map(formatLeaseValue)
  const snapshot = Buffer.from(values.join('\0\xff'), 'latin1')
  const scanner = new NodeAddressScanner()
  for (let start = 0; start < snapshot.length; start += size) scanner.scan(snapshot.subarray(start, start + size))
  expect([...scanner.addresses]).toEqual(['192.0.2.1', '192.0.2.2'])
})
