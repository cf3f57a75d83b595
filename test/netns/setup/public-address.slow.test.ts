// The backend that `init` chooses. The routed addresses exist only in the namespace of the test.
import { expect, test } from 'vitest'
import { statusOf, twoPrivateHosts } from '../../support/host/setup-steps.ts'

test.each([
  ['11.0.0.1/24', '--public-ip 11.0.0.1 --backend vxlan', 'vxlan'],
  ['2a00::1/64 nodad', '--ipv6-network fd00:10:244::/48', 'wireguard'],
])('with the address %s, init %s chooses %s', async (address, flags, backendType) => {
  const [host] = await twoPrivateHosts()
  await host.sh(`ip address add ${address} dev eth0`)
  const init = await host.startNode(`init ${flags}`)
  const { lease } = await statusOf(host)
  await host.command('leave --yes --delete-store')
  expect(lease.backendType).toBe(backendType)
  expect(init.output.stderr.includes('is routed on the Internet')).toBe(backendType === 'wireguard')
})
