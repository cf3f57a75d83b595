// The printed remedies against Debian's ufw, with each way to connect containers.
import { test } from 'vitest'
import { ENGINES, tryManager } from '../../../support/package/managed-hosts.ts'

test.for(ENGINES)('%s works after one round of remedies', (engine, context) => tryManager(context, 'ufw', engine))

// This rule stands before those of the daemon, so the remedies must include `ufw route allow`.
test('containers work where ufw rejects routed packets', (context) =>
  tryManager(context, 'ufw', 'attach', { settings: 'ufw default reject routed' }))
