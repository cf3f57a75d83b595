// Which underlays may hide a queue from the workers.
// @module-tag root
import { expect, test } from 'vitest'
import { parseIpv4 } from '../../../dataplane/wire/address.ts'
import { parsePrefix } from '../../../dataplane/wire/prefix.ts'
import { visibleNetwork } from '../../../src/daemon/backend/userspace/visible-network.ts'
import { localVtep } from '../../support/host/local-vtep.ts'
import { inNetwork } from '../../support/host/namespace-socket.ts'
import { ip, ownNamespace } from '../../support/host/own-namespace.ts'

test.for([
  ['veth', parsePrefix('10.0.3.0/24')],
  ['bridge', undefined],
])('on a %s, the workers see their queue up to %o', async ([kind, expected]) => {
  const namespace = ownNamespace()
  ip('-n', namespace, 'link', 'add', 'eth0', 'type', kind)
  for (const address of ['198.51.100.1/24', '10.0.3.7/24'])
    ip('-n', namespace, 'address', 'add', address, 'dev', 'eth0')
  const node = localVtep({ underlayInterface: 'eth0', underlayAddress: parseIpv4('10.0.3.7') })
  expect(await inNetwork(namespace, () => visibleNetwork(node))).toEqual(expected)
})
