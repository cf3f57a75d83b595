// The faults of a bridge of pods, and their remedies.
import { expect, test } from 'vitest'
import { parseIpPrefix } from '../../../../dataplane/index.ts'
import { bridgeFaults } from '../../../../src/host/faults/bridges.ts'
import type { LinkInfo } from '../../../../src/host/ip.ts'

const SUBNETS = [{ subnet: parseIpPrefix('10.244.1.0/24')!, network: parseIpPrefix('10.244.0.0/16')! }]

test.each([
  ['cni0', 'ip link delete cni0'],
  ['docker-flannel', 'run flannelette docker-network'],
  ['podman1', 'run flannelette podman-network'],
])('the remedy for an old subnet on the bridge %s changes what its new containers follow', (ifname, remedy) => {
  const bridge = {
    ifname,
    linkinfo: { info_kind: 'bridge' },
    addr_info: [{ local: '10.244.7.129', prefixlen: 25 }],
  } as LinkInfo
  expect(bridgeFaults(SUBNETS, [bridge])).toMatchObject([{ kind: 'stale', remedy: expect.stringContaining(remedy) }])
})
