// The simulated cluster: traffic, faults, replay, and the agreement of `why` with traffic.
import { describe, expect, it, vi } from 'vitest'
import { describeLayers } from '../../../../dataplane/index.ts'
import { type Action, DEFAULT_SCENARIO, type Send } from '../../../../src/learn/simulation/scenario.ts'
import { Simulation } from '../../../../src/learn/simulation/simulation.ts'
import { summarizePacket } from '../../../../src/tools/capture/packet-summary.ts'
import { randomScenario } from '../../../support/simulation/random-scenario.ts'

const PING: Send = { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes: 84 }
const LINK = { kind: 'link', from: 'host1', to: 'host2' } as const
const SPOOF = { kind: 'pod-source', pod: 'pod1.1', address: '10.244.3.2' } as const
const host = 'host2'

const run = (...actions: Action[]) => new Simulation({ ...DEFAULT_SCENARIO, actions })
const firstTraces = (simulation: Simulation) => simulation.journeys().journeys.map(({ traces }) => traces[0])
const summaries = (simulation: Simulation) => firstTraces(simulation).map(({ inner }) => summarizePacket(inner)?.text)

function everything(simulation: Simulation): string {
  const shown = [simulation.snapshot(), simulation.journeys(), simulation.tables(host), simulation.outcome]
  return JSON.stringify(shown, (_, value) => {
    if (value instanceof Uint8Array) return Buffer.from(value).toString('hex')
    return typeof value === 'bigint' ? `${value}` : value
  })
}

describe('traffic', () => {
  it.each(['vxlan', 'udp'] as const)('crosses a %s tunnel in packets that the dissector accepts', (encapsulation) => {
    const simulation = new Simulation({ ...DEFAULT_SCENARIO, setup: { hosts: 8, encapsulation } })
    for (const protocol of ['icmp', 'tcp', 'udp'] as const) {
      for (const sizeBytes of [28, 85, 1450]) {
        expect(simulation.apply({ ...PING, to: 'pod8.2', protocol, sizeBytes }).text).toMatch(/: answered$/)
      }
    }
    const notes = firstTraces(simulation).flatMap(({ inner }) => describeLayers(inner!.bytes, 0, inner!.length, 'ipv4'))
    expect(notes.length).toBeGreaterThan(400)
    expect(notes.filter(({ problem }) => problem !== undefined)).toEqual([])
  })

  it('is explained for the port of the question', () => {
    const simulation = run()
    const portOf = (port: string) => simulation.why({ ...PING, protocol: 'tcp', port }).legs[0]!.packet.destinationPort
    expect(portOf('8080')).toBe(8080)
    expect(portOf('')).toBe(80)
    expect(() => portOf('http')).toThrow('is not a port')
  })

  it('has a preview after a change, which leaves no trace in the cluster', () => {
    const actions: Action[] = [PING, { ...LINK, isBlocked: true }]
    const simulation = run(...actions)
    expect(simulation.previewTrip!.ways.map(({ end }) => end)).toEqual(['dropped'])
    simulation.apply(PING)
    expect(simulation.previewTrip).toBeNull()
    expect(everything(simulation)).toBe(everything(run(...actions, PING)))
  })

  it('is explained from pod to pod', () => {
    const places = run()
      .why(PING)
      .legs.map(({ decisions }) => [...new Set(decisions.map(({ where }) => where))].join(' '))
    expect(places).toEqual(['pod1.1 host1 link host2 pod2.1', 'pod2.1 host2 link host1 pod1.1'])
  })

  it('shows a handshake, a segment and its acknowledgment', () => {
    expect(summaries(run({ ...PING, protocol: 'tcp', sizeBytes: 140 }))).toMatchInlineSnapshot(`
      [
        "TCP SYN",
        "TCP SYN,ACK",
        "TCP ACK",
        "TCP PSH,ACK",
        "TCP ACK",
      ]
    `)
  })

  it('reassembles the largest datagram from reordered and duplicated fragments', () => {
    const largest = { ...PING, protocol: 'udp', sizeBytes: 65535, mayFragment: true } as const
    const simulation = run({ ...LINK, reorderPercent: 50, duplicatePercent: 30 }, largest)
    expect(simulation.outcome?.succeeded).toBe(true)
    expect(simulation.snapshot().hosts[0]?.traffic?.sentPackets).toBe(Math.ceil(65515 / 1424))
    simulation.apply({ ...LINK, lossPercent: 20 })
    expect(simulation.apply(largest).succeeded).toBe(false)
  })

  it.each([
    ['pod1.2', true],
    ['host2', true],
    ['192.0.2.1', false],
  ])('to %s has no journey', (to, succeeded) => {
    const simulation = run({ ...PING, to })
    expect(simulation.outcome).toEqual({ succeeded, text: expect.stringContaining('does not use the tunnel') })
    expect(firstTraces(simulation)).toEqual([])
  })
})

describe('faults', () => {
  it.each<[string, string, Action[]]>([
    ['request dropped on host1: no-route', 'lookup', [{ kind: 'expire-lease', host }]],
    ['request dropped on host2: unknown-peer', 'source-check', [{ kind: 'expire-lease', host: 'host1' }]],
    ['request dropped on host2: vni-unknown', 'decap', [{ kind: 'configure', host, vni: 2 }]],
    [
      'request dropped on host2: inner-destination-mac',
      'decap',
      [{ kind: 'configure', host, mac: '02:00:00:00:00:01' }],
    ],
    ['request dropped on host1: too-big', 'fit', [{ kind: 'configure', host: 'host1', mtuBytes: 999 }]],
    ['request dropped on host2: inner-source-spoofed', 'source-check', [SPOOF]],
    ['pod3.1 gets a reply that it did not ask for', 'socket', [SPOOF, { kind: 'configure', host, sourceCheck: 'off' }]],
    ['request lost between host1 and host2', 'socket', [{ kind: 'configure', host, port: 4789 }]],
    ['request lost between host1 and host2', 'size', [{ ...LINK, mtuBytes: 1049 }]],
    ['request lost between host1 and host2', 'underlay', [{ ...LINK, lossPercent: 100 }]],
    [
      'request lost between host1 and 192.168.56.9',
      'neighbour',
      [{ kind: 'edit-lease', host, publicIp: '192.168.56.9' }],
    ],
    ['request lost between host1 and 192.0.2.1', 'route', [{ kind: 'edit-lease', host, publicIp: '192.0.2.1' }]],
    ['reply lost between host2 and host1', 'firewall', [{ kind: 'link', from: host, to: '*', isBlocked: true }]],
  ])('%s, and why names the step %s', (text, step, actions) => {
    const ping = { ...PING, sizeBytes: 1000 }
    const simulation = run(ping, ...actions, ping)
    expect(simulation.outcome).toEqual({ succeeded: false, text: expect.stringContaining(text) })
    expect(simulation.why(ping)).toMatchObject({ verdict: 'no', obstacle: { step } })
  })

  it('says that a lease is refused, and not missing', () => {
    const simulation = run({ kind: 'edit-lease', host: 'host2', publicIp: '192.168.56.1' })
    expect(simulation.why(PING).obstacle!.notes).toEqual([expect.stringMatching(/^the lease for .* is left out: /)])
  })

  it.each<[Action, boolean]>([
    [{ ...LINK, isBlocked: true }, true],
    [{ ...LINK, mtuBytes: 1000 }, true],
    [{ ...LINK, mtuBytes: 999 }, false],
    [{ ...LINK, corruptPercent: 100 }, false],
    [{ kind: 'link', from: host, to: 'host1', lossPercent: 100 }, false],
  ])('after %j a ping between hosts is answered: %s', (fault, succeeded) => {
    expect(run(fault, { ...PING, from: 'host1', to: host, sizeBytes: 1000 }).outcome).toMatchObject({ succeeded })
  })

  it('delivers a duplicate twice, and counts its exchange once', () => {
    const simulation = run({ ...LINK, duplicatePercent: 100 }, { ...PING, count: 3 })
    expect(simulation.outcome?.text).toContain('3 of 3 answered')
    expect(simulation.snapshot().hosts[1]?.traffic).toMatchObject({ receivedPackets: 6, sentBytes: 6 * 84 })
  })

  it('reorders without loss', () => {
    const replies = (reorderPercent: number) => summaries(run({ ...LINK, reorderPercent }, { ...PING, count: 9 }))
    expect(replies(50)).not.toEqual(replies(0))
    expect(replies(50).sort()).toEqual(replies(0).sort())
  })

  it('leaves a corrupt payload to the pod', () => {
    const simulation = run({ ...LINK, corruptPercent: 100 }, { ...PING, sizeBytes: 1450 })
    expect(simulation.outcome?.text).toContain('no answer; pod2.1 finds a wrong checksum')
    expect(simulation.why(PING).verdict).toBe('unknown')
  })

  it('include a VNI or a port that differs from that of most hosts', () => {
    const faultsAfter = (...hosts: string[]) =>
      run(...hosts.map((host): Action => ({ kind: 'configure', host, vni: 7, port: 4789 })))
        .snapshot()
        .faults.map(({ text }) => text)
    expect(faultsAfter('host1')).toEqual(['host1 has VNI 7, unlike host2', 'host1 has port 4789, unlike host2'])
    expect(faultsAfter('host1', 'host2')).toContain('host3 has VNI 1, unlike host1')
    expect(faultsAfter('host1', 'host2', 'host3')).toEqual([])
  })

  it('are listed, and recorded in the history of tables', () => {
    const simulation = run(
      { kind: 'link', from: '*', to: '*', lossPercent: 5 },
      { ...LINK, isBlocked: true },
      { kind: 'expire-lease', host },
    )
    expect(simulation.snapshot().faults.map(({ text }) => text)).toEqual([
      'all links: 5 % lost',
      'host1 → host2: tunnel port blocked',
      'the lease of host2 has expired',
    ])
    const { routes, history } = simulation.tables('host1')
    expect(routes).toEqual([{ subnet: '10.244.3.0/24', via: '10.244.3.0', device: 'flannel.1' }])
    expect(history.generations[1]?.changes).toMatchObject([{ kind: 'removed', detail: 'its lease expired' }])
  })
})

describe('replay', () => {
  it('repeats every byte and time, whatever was asked in between; why agrees with the traffic', () => {
    const simulation = run()
    const verdicts = new Set<string>()
    for (let seed = 0; seed < 40; seed++) {
      const scenario = randomScenario(seed)
      simulation.load(scenario, 0)
      const seen = scenario.actions.map((action) => {
        const verdict = action.kind === 'send' && !action.mayFragment ? simulation.why(action).verdict : ''
        const { succeeded } = simulation.apply(action)
        if (verdict === 'yes' || verdict === 'no') verdicts.add(`${verdict} ${succeeded}`)
        return everything(simulation)
      })
      for (const position of [2, seen.length]) {
        simulation.seek(position)
        expect(everything(simulation), `seed ${seed}`).toBe(seen[position - 1])
      }
    }
    expect([...verdicts].sort()).toEqual(['no false', 'yes true'])
  })

  it('replaces the actions ahead, unless the new one is refused', () => {
    const simulation = run(PING, PING, PING)
    simulation.seek(1)
    expect(() => simulation.apply({ ...PING, from: 'pod9.1' })).toThrow('"from" of the action')
    expect(simulation.scenario.actions).toHaveLength(3)
    simulation.apply(SPOOF)
    expect(simulation.scenario.actions).toEqual([PING, SPOOF])
    simulation.seek(-1)
    expect([simulation.position, simulation.outcome]).toEqual([0, null])
  })

  it('keeps 200 journeys, and allocates no further packet memory', () => {
    const simulation = run({ ...PING, count: 100 }, { kind: 'configure', host, mtuBytes: 1400 }, PING)
    const allocate = vi.spyOn(WebAssembly, 'Memory')
    simulation.seek(0)
    simulation.seek(3)
    expect(allocate).not.toHaveBeenCalled()
    allocate.mockRestore()
    expect([simulation.journeys().journeys.length, simulation.journeys().omitted]).toEqual([200, 2])
  })
})
