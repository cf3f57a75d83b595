// Within one question, the kernel is asked for each route once.
import { expect, test, vi } from 'vitest'
import { askingOnce, kernelQueries } from '../../../src/host/kernel-queries.ts'

const PACKET = {
  family: 'ipv4',
  direction: 'forward',
  protocol: 'tcp',
  state: 'new',
  source: '10.244.1.2',
  destination: '10.244.2.2',
  inputDevice: 'cni0',
} as const

test('packets share a route only if all fields that can select it are equal', async () => {
  const route = vi.fn(async () => ({ hops: [], route: null, rule: null }))
  const kernel = askingOnce({ ...kernelQueries([]), route })
  await Promise.all([kernel.route({ packet: PACKET }), kernel.route({ packet: { ...PACKET, outputDevice: 'eth0' } })])
  expect(route).toHaveBeenCalledTimes(1)

  await kernel.route({ packet: PACKET, mark: 1 })
  await kernel.route({ packet: { ...PACKET, destinationPort: 80 } })
  await kernel.route({ packet: { ...PACKET, inputDevice: 'eth0' } })
  expect(route).toHaveBeenCalledTimes(4)
})
