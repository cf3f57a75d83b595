// The printed remedies against Debian's ufw, with each way to connect containers.
import { test } from 'vitest'
import { ENGINES, tryManager } from '../../../support/package/managed-hosts.ts'

test.for(ENGINES)('%s works after one round of remedies', (engine, context) => tryManager(context, 'ufw', engine))
