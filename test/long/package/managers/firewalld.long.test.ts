// The printed remedies against Debian's firewalld, with each way to connect containers.
import { test } from 'vitest'
import { ENGINES, tryManager } from '../../../support/package/managed-hosts.ts'

test.for(ENGINES)('%s works after one round of remedies', (engine, context) => tryManager(context, 'firewalld', engine))

test('direct routes work after one round of remedies', (context) =>
  tryManager(context, 'firewalld', 'attach', { backend: 'host-gw' }))
