// The printed remedies against an /etc/nftables.conf that drops by default. roles.long.test.ts has Docker and Podman.
import { test } from 'vitest'
import { tryManager } from '../../../support/package/managed-hosts.ts'

test('attached namespaces work after one round of remedies', (context) => tryManager(context, 'nftables', 'attach'))
