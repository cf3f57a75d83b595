// The probe after `join`: whom it asks, and the cause that it names.

import { describe, expect, test } from 'vitest'
import { remedyText } from '../../../../src/base/remedy.ts'
import type { DaemonStatus, PeerStatus } from '../../../../src/model/status/daemon-status.ts'
import type { SessionStatus, WireguardStatus } from '../../../../src/model/status/wireguard-status.ts'
import { findPeersBehindNat, probePeers } from '../../../../src/setup/node/tunnel-proof.ts'
import { LOCAL, type Network, probesOf } from '../../../support/commands/described-network.ts'
import { peer, status } from '../../../support/commands/doctor-facts.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

const HOST_ONLY = { answers: ['192.0.2.2'] }

function proof(network: Network, { own = '192.0.2.1', gateway = null as string | null, peers = [peer(2)] } = {}) {
  const usual = status()
  const node = { ...usual.node!, underlayAddress: own }
  const joined: DaemonStatus = { ...usual, node, lease: { ...usual.lease!, publicIp: own }, peers }
  const view = { stateDirectory: '/state', status: joined, statusProblem: null, alive: true, peers }
  const { signal } = new AbortController()
  return probePeers(view, { local: LOCAL, probes: probesOf(network), gatewayTo: async () => gateway, signal })
}

test('one peer that answers is enough, and without a peer there is nothing to prove', async () => {
  const oneIsOff = await proof({ answers: ['10.244.3.0'] }, { peers: [peer(2), peer(3)] })
  expect(oneIsOff).toEqual({ outcome: 'passes', peer: '192.0.2.3', cause: null })
  expect((await proof(HOST_ONLY, { peers: [] })).outcome).toBe('no-peer')
})

test.each([
  [
    'a private address behind a router',
    '192.168.1.5',
    '192.168.1.1',
    /^probably this host is behind NAT.*Backend\.Type=wireguard/,
  ],
  [
    'a public address behind a router',
    '203.0.113.5',
    '203.0.113.1',
    /^a firewall .* UDP port 8472, or this host is behind NAT/,
  ],
  ['the same link', '192.168.1.5', null, /^a firewall .* UDP port 8472\..*`flannelette doctor`\.$/],
])('the cause of a silent tunnel with %s', async (_, own, gateway, cause) => {
  expect(await proof(HOST_ONLY, { own, gateway })).toMatchObject({
    outcome: 'fails',
    cause: remedyMatching(cause),
  })
})

test.each<[string, Network, RegExp]>([
  ['a rule of this host', { ...HOST_ONLY, rules: ['*filter', ':INPUT DROP [0:0]', 'COMMIT'] }, /On this host/],
  ['a peer without a daemon', { ...HOST_ONLY, refused: true }, /no program listens there/],
  ['a peer that is off', { answers: [] }, /switched on.*192\.0\.2\.2/],
])('%s is named in place of NAT', async (_, network, named) => {
  const { cause } = await proof(network, { own: '192.168.1.5', gateway: '192.168.1.1' })
  expect(cause).toEqual(remedyMatching(named))
  expect(remedyText(cause)).not.toContain('NAT')
})

describe('a node behind NAT in a WireGuard network without a hub', () => {
  const server = peer(2, { sessions: [{ lastHandshake: '2026-03-01T11:59:59.000Z' } as SessionStatus] })

  /** Resolves with the warning. @param twinAt returns the peer behind another NAT as the daemon sees it at that time */
  async function warningOf(twinAt: (atMs: number) => Partial<PeerStatus>, own = '192.168.1.5') {
    const clock = new VirtualClock()
    const askView = async () => {
      const peers = [server, peer(3, { publicIp: '192.168.7.7', ...twinAt(clock.bootMs()) })]
      const joined = status({ peers, lease: { ...status().lease!, publicIp: own }, wireguard: {} as WireguardStatus })
      return { stateDirectory: '/state', status: joined, statusProblem: null, alive: true, peers }
    }
    return { warning: await clock.finish(findPeersBehindNat(askView, { clock })), waitedMs: clock.bootMs() }
  }

  test('warns of a peer whose first handshake has failed', async () => {
    const { warning } = await warningOf((atMs) => (atMs < 15_000 ? { state: 'sending' } : {}))
    expect(warning).toEqual(remedyMatching(/192\.168\.7\.7.*Backend\.Hub/s))
  })

  test('does not warn of a peer whose handshake is late, or still undecided', async () => {
    const late = await warningOf((atMs) => (atMs < 8000 ? { state: 'sending' } : { sessions: server.sessions! }))
    expect(late.warning).toBeNull()
    expect(await warningOf(() => ({ state: 'sending' }))).toEqual({ warning: null, waitedMs: 20_000 })
  })

  test('is the only one that waits', async () => {
    expect(await warningOf(() => ({ state: 'sending' }), '203.0.113.5')).toEqual({ warning: null, waitedMs: 0 })
  })
})
