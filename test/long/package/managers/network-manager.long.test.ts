// The printed remedies against Debian's NetworkManager, with each way to connect containers.
import { test } from 'vitest'
import { ENGINES, tryManager } from '../../../support/package/managed-hosts.ts'

test.for(ENGINES)('%s works after one round of remedies', (engine, context) =>
  tryManager(context, 'NetworkManager', engine),
)

test('systemd-networkd leaves the devices alone after one round of remedies', (context) =>
  tryManager(context, 'systemd-networkd', 'attach'))
