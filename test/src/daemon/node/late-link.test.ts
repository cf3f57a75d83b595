// A node whose interface is gone while the routes lead to another network.
import { expect, test, vi } from 'vitest'
import type { AgentOptions } from '../../../../src/daemon/node/agent-options.ts'
import { LATE_LINK_LIMIT_MS } from '../../../../src/daemon/node/late-link.ts'
import { DetachedError } from '../../../../src/host/underlay/attachment.ts'
import { ETH0, running, stopped } from '../../../support/host/agent-host.ts'

const VPN = { ...ETH0, name: 'wg0', attachment: { interface: 'wg0', prefixLength: 24, flags: '', isVpn: true } }
const LAST = { address: VPN.addresses[0], attachment: VPN.attachment }
const DETACHED = new DetachedError(LAST, 'eth0')

async function bootWithoutLink() {
  const { host } = await stopped({ selectUnderlay: async () => VPN })
  const selectUnderlay = vi.fn<AgentOptions['selectUnderlay']>().mockRejectedValue(DETACHED)
  const { agent } = host.boot({ selectUnderlay, hasAddress: () => false })
  const outcome = agent.start().catch((error: unknown) => error)
  await host.clock.advance(15_000)
  return { host, agent, selectUnderlay, outcome }
}

test('a start waits for its link, and says so', async () => {
  const { host, agent, selectUnderlay, outcome } = await bootWithoutLink()
  expect(selectUnderlay.mock.lastCall).toMatchObject([{ last: LAST }])
  expect(agent.report().conditions.map(({ code }) => code)).toContain('underlay-missing')
  expect(host.log.messages('underlay-awaited')).toEqual([expect.stringContaining('--iface eth0')])
  selectUnderlay.mockResolvedValue(VPN)
  await host.clock.advance(1000)
  await outcome
  expect(agent.state).toBe('ready')
})

test('a start whose link never comes ends, and keeps its lease', async () => {
  const { host, outcome } = await bootWithoutLink()
  await host.clock.advance(LATE_LINK_LIMIT_MS)
  expect(await outcome).toBe(DETACHED)
  expect(host.shared.leases()).toHaveLength(1)
})

test('a stop ends the wait', async () => {
  const { agent, outcome } = await bootWithoutLink()
  await agent.stop('keep')
  expect(await outcome).toBeUndefined()
})

test('a running node tells the selection where it is attached', async () => {
  const selectUnderlay = vi.fn<AgentOptions['selectUnderlay']>().mockResolvedValueOnce(VPN).mockRejectedValue(DETACHED)
  const underlayWatch = { watch: () => ({ stop: () => {} }), readLink: async () => null }
  const { host, agent } = await running({ selectUnderlay, underlayWatch })
  await host.clock.advance(2 * LATE_LINK_LIMIT_MS)
  expect(selectUnderlay.mock.lastCall).toMatchObject([{ last: LAST, isRunning: true }])
  expect(agent.report().conditions.map(({ code }) => code)).toEqual(['underlay-missing'])
})
