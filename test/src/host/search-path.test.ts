// The PATH in which the product finds programs.
import { expect, test } from 'vitest'
import { withSbin } from '../../../src/host/search-path.ts'

const SBIN = '/usr/local/sbin:/usr/sbin:/sbin'

test.each([
  ['after a plain su', '/usr/local/bin:/usr/bin:/bin', `/usr/local/bin:/usr/bin:/bin:${SBIN}`],
  ['with a final slash', '/usr/bin/', `/usr/bin/:${SBIN}`],
  ['that is not set', undefined, `/usr/bin:/bin:${SBIN}`],
  ['that is empty', '', `/usr/bin:/bin:${SBIN}`],
  ['with a part of sbin', '/usr/sbin:/usr/bin', '/usr/sbin:/usr/bin:/usr/local/sbin:/sbin'],
  ['of selected programs', '/opt/only-nft', '/opt/only-nft'],
])('the PATH %s', (_, path, expected) => {
  expect(withSbin(path)).toBe(expected)
})
