// Whether the underlay address is there, by the loopback interface of the machine that runs the tests.
import { expect, test } from 'vitest'
import { underlayGone } from '../../../../src/daemon/backend/host-conditions.ts'
import { condition } from '../../../../src/model/status/conditions.ts'
import { ip } from '../../../support/engine/packets.ts'
import { fakeKernel } from '../../../support/host/fake-kernel.ts'

const THERE = { underlayInterface: 'lo', underlayAddress: ip('127.0.0.1') }
const GONE = { underlayInterface: 'lo', underlayAddress: ip('192.0.2.1') }

test('a missing address is the same condition object while it is missing, and no condition when it is back', () => {
  expect(underlayGone(THERE)).toBeNull()
  const gone = underlayGone(GONE)
  expect(gone).toEqual(condition('underlay-gone', '192.0.2.1', { interface: 'lo', address: '192.0.2.1' }))
  expect(underlayGone(GONE)).toBe(gone)
  fakeKernel()
  expect(underlayGone(GONE)).toBeNull()
})
