// A node with the backend `wireguard`: its lease, its state directory, a new key, and what status and metrics show.
import { statSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { AgentOptions } from '../../../../src/daemon/node/agent-options.ts'
import { RestartNeededError } from '../../../../src/daemon/node/inherited-node.ts'
import { metricsPage } from '../../../../src/daemon/observe/metrics.ts'
import { formatLeaseValue } from '../../../../src/model/lease/flannel-json.ts'
import { publicKeyOf } from '../../../../src/model/lease/wireguard-lease.ts'
import { metricSources } from '../../../support/docs/status-example.ts'
import { ip6 } from '../../../support/engine/packets.ts'
import { ETH0, type Host, makeHost, remote } from '../../../support/host/agent-host.ts'
import { keyOf, wireguardLease } from '../../../support/host/wireguard-leases.ts'

const KEY = keyOf(1)
const IPV6 = { EnableIPv6: true, IPv6Network: 'fd00:10:244::/48' }
const ON_BOTH = {
  selectUnderlay: async () => ({ ...ETH0, addresses: [ETH0.addresses[0], ip6('2001:db8::1')] as const }),
}

function hostWith(keys: object = {}, network: object = {}): Host {
  return makeHost(JSON.stringify({ Network: '10.244.0.0/16', ...network, Backend: { Type: 'wireguard', ...keys } }))
}

function bootWith(host: Host, publicKey: string, changes: Partial<AgentOptions> = {}) {
  const node = host.boot(changes)
  node.backend.leaseData = publicKey
  return node
}

const data = (port: number) => `{"PublicKey":"${KEY}","Port":${port}}`
const BOTH = '{"PublicIP":"192.0.2.1","PublicIPv6":"2001:db8::1","BackendType":"wireguard"'

test.each([
  ['separate', `${BOTH},"BackendData":${data(51820)},"BackendV6Data":${data(51821)}}`, [['ipv4'], ['ipv6']]],
  ['ipv6', `${BOTH},"BackendData":${data(51820)},"BackendV6Data":${data(51820)}}`, [['ipv4', 'ipv6']]],
])('the lease of the mode %s has the ports on which the devices listen', async (Mode, value, families) => {
  const host = hostWith({ Mode }, IPV6)
  const { agent, backend } = bootWith(host, KEY, ON_BOTH)
  await agent.start()
  expect(formatLeaseValue(host.shared.leases()[0]!.attributes)).toBe(value)
  const { tunnels } = backend.local!
  expect(tunnels.map(({ networks }) => networks.map(({ family }) => family))).toEqual(families)
  expect(tunnels.at(-1)).toMatchObject({ underlayAddress: ip6('2001:db8::1'), mtuBytes: 1420 })
})

test.each([
  [{}, 0o644],
  [{ PSK: keyOf(9) }, 0o600],
])('with %j lease.json has the mode %i', async (keys, mode) => {
  const host = hostWith(keys)
  await bootWith(host, KEY).agent.start()
  expect(statSync(`${host.directory}/state/lease.json`).mode & 0o777).toBe(mode)
})

test('during an outage a node starts with its key, and waits with a new one until it can announce it', async () => {
  const host = hostWith()
  for (const outage of [null, 'down']) {
    host.shared.setOutage(outage)
    const { agent } = bootWith(host, KEY, { store: remote(host) })
    await agent.start()
    await agent.stop('keep')
  }
  const { agent, backend } = bootWith(host, keyOf(2), { store: remote(host) })
  const starting = agent.start()
  await expect.poll(() => host.log.of('lease-unavailable').length).toBeGreaterThan(0)
  expect(backend.local).toBeNull()
  host.shared.setOutage(null)
  await host.clock.advance(2000)
  await starting
  expect(host.shared.leases().map(publicKeyOf)).toEqual([keyOf(2)])
})

test('a takeover with another key needs a restart', async () => {
  const host = hostWith()
  const { agent } = bootWith(host, KEY)
  await agent.start()
  const successor = bootWith(host, keyOf(2), { inherited: await agent.pause() })
  await expect(successor.agent.start()).rejects.toThrow(RestartNeededError)
  expect(successor.backend.local).toBeNull()
})

test('peers with one public address have their own state, session and metrics', async () => {
  const host = hostWith()
  const second = wireguardLease(2)
  host.shared.edit(() => [second, wireguardLease(3, { publicIp: second.attributes.publicIp })])
  const { agent, backend, status } = bootWith(host, KEY)
  const own = { publicKey: KEY, mode: 'separate', keepaliveSeconds: 0, hasPresharedKey: false, program: null } as const
  backend.reported.wireguard = {
    status: { ...own, devices: [] },
    sessionsOf: (lease) => {
      const publicKey = publicKeyOf(lease)!
      const isUp = publicKey === keyOf(2)
      const lastHandshake = isUp ? new Date(9000).toISOString() : null
      const session = {
        device: 'flannel-wg',
        publicKey,
        endpoint: null,
        lastHandshake,
        sentBytes: 148,
        receivedBytes: 0,
      }
      return [{ status: session, state: isUp ? 'active' : 'never-answered' }]
    },
  }
  await agent.start()
  expect(status().peers).toMatchObject([
    { state: 'active', sessions: [{ publicKey: keyOf(2) }] },
    { state: 'never-answered', sessions: [{ publicKey: keyOf(3) }] },
  ])
  const { text } = await metricsPage(metricSources({ status: status() }))
  const labels = (host: number) => `node="192.0.2.2",subnet="10.244.${host}.0/24",device="flannel-wg"`
  expect(text).toContain(`flannelette_peer_last_handshake_timestamp_seconds{${labels(2)}} 9\n`)
  expect(text).toContain(`flannelette_peer_last_handshake_timestamp_seconds{${labels(3)}} 0\n`)
  expect(text).toContain(`flannelette_peer_bytes_total{${labels(3)},direction="outbound"} 148\n`)
})
