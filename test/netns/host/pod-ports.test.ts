// Which veths count as those of pods.
import { expect, test } from 'vitest'
import { type LinkInfo, showJson } from '../../../src/host/ip.ts'
import { readPodPorts } from '../../../src/host/pod-ports.ts'
import { ip, ownNamespace } from '../../support/host/own-namespace.ts'

test.for([
  ['169.254.7.7/16', ['veth1']],
  ['192.0.2.1/24', []],
] as const)('a veth on no bridge that has the address %s', async ([address, expected]) => {
  const namespace = ownNamespace()
  ip('-n', namespace, 'link', 'add', 'veth1', 'up', 'type', 'veth', 'peer', 'name', 'eth0', 'netns', ownNamespace())
  ip('-n', namespace, 'address', 'add', address, 'dev', 'veth1')
  const links = await showJson<LinkInfo>('ip', ['address', 'show'], { namespace })
  const pods = await readPodPorts(links, { namespace })
  expect(pods.map(({ port }) => port.ifname)).toEqual(expected)
})
