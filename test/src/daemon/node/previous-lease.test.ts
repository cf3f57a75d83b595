// How a start learns the address that its node had before.
import { rmSync, writeFileSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import { ETH0, started, stopped } from '../../../support/host/agent-host.ts'

test.each([
  ['the persisted lease names the previous address', ['run'], ETH0.addresses],
  ['after flanneld, the lease of the subnet in subnet.env does', ['state'], ETH0.addresses],
  ['a new node has no previous address', ['run', 'state'], []],
])('%s', async (_, removed, previous) => {
  const { host } = await stopped()
  for (const name of removed) rmSync(`${host.directory}/${name}`, { recursive: true })
  const selectUnderlay = vi.fn(async () => ETH0)
  await started(host, { selectUnderlay })
  expect(selectUnderlay).toHaveBeenCalledWith(expect.objectContaining({ previous }))
})

test('with a damaged subnet.env and no state, the leases in the store name the previous address', async () => {
  const { host } = await stopped()
  rmSync(`${host.directory}/state`, { recursive: true })
  writeFileSync(host.subnetFile, 'FLANNEL_SUBNET=10.2')
  const selectUnderlay = vi.fn(async () => ETH0)
  await started(host, { selectUnderlay })
  expect(selectUnderlay).toHaveBeenCalledWith(expect.objectContaining({ previous: ETH0.addresses }))
})
