// The case of firewalld.long.test.ts in which a wrong remedy does the most harm, for CI, which installs only Debian 12.
import { test } from 'vitest'
import { tryManager } from '../../../support/package/managed-hosts.ts'

test('under firewalld Docker works after one round of remedies, and starts after a reboot', (context) =>
  tryManager(context, 'firewalld', 'docker', { versions: [12, 12] }))
