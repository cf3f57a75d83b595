// The entries that the kernel's tables should have, and the commands for the difference.
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { formatIpv4, formatMac } from '../../../../../dataplane/wire/address.ts'
import {
  desiredRows,
  type PresentRows,
  planProgram,
  planRemoval,
  programmable,
  subnetsOf,
} from '../../../../../src/daemon/backend/kernel/vtep-plan.ts'
import type { Lease } from '../../../../../src/model/lease/lease.ts'
import { condition } from '../../../../../src/model/status/conditions.ts'
import { HOST2, HOST3 } from '../../../../support/host/fake-kernel.ts'
import { localVtep } from '../../../../support/host/local-vtep.ts'
import { alteredLease, peerLease, withSubnets } from '../../../../support/host/peer-lease.ts'

const LOCAL = localVtep()
const NOTHING: PresentRows = { neighbors: [], fdb: [], routes: [] }

const commands = (list: readonly { readonly command: string }[]) => list.map(({ command }) => command)
const additions = (peers: Lease[], present: PresentRows) => planProgram('flannel.1', desiredRows(peers, LOCAL), present)
const removals = (peers: Lease[], present: PresentRows, macs?: Set<string>) =>
  planRemoval('flannel.1', desiredRows(peers, LOCAL), present, macs)

/** The tables after all commands for these leases have succeeded. */
function programmed(leases: readonly Lease[]): PresentRows {
  const rows = desiredRows(leases, LOCAL)
  return {
    neighbors: rows.flatMap((row) => {
      const entry = { lladdr: row.mac!, state: ['PERMANENT'], protocol: '142' }
      return row.subnets.map(({ gateway }) => ({ dst: gateway, ...entry }))
    }),
    fdb: rows.map(({ mac, underlayAddress }) => ({
      mac: mac!,
      dst: underlayAddress,
      state: 'permanent',
      flags: ['self'],
    })),
    routes: rows.flatMap(({ subnets }) => {
      const entry = { dev: 'flannel.1', protocol: '142', flags: ['onlink'] }
      return subnets.map(({ subnet: dst, gateway }) => ({
        dst,
        gateway,
        ...entry,
        metric: dst.includes(':') ? 1024 : 0,
      }))
    }),
  }
}

describe('a peer', () => {
  test('is a neighbour, an FDB entry and an onlink route through its subnet address', () => {
    const plan = additions([HOST2], NOTHING)
    expect(commands(plan.neighbors)).toEqual([
      'neigh replace 10.244.2.0 lladdr 02:00:00:00:00:02 dev flannel.1 nud permanent protocol 142',
    ])
    expect(commands(plan.fdb)).toEqual(['fdb replace 02:00:00:00:00:02 dev flannel.1 dst 192.0.2.2 self permanent'])
    expect(commands(plan.routes)).toEqual(['route add 10.244.2.0/24 via 10.244.2.0 dev flannel.1 onlink proto 142'])
  })

  test('without a usable VTEP MAC has no row', () => {
    const unusable = alteredLease(HOST2, { backendData: { VNI: 1, VtepMAC: 'nonsense' } })
    expect(subnetsOf(desiredRows([unusable, HOST3], LOCAL))).toEqual(['10.244.3.0/24'])
  })

  test('that is there already needs no command', () => {
    const present = programmed([HOST2, HOST3])
    const plan = additions([HOST2, HOST3], present)
    expect([plan.neighbors, plan.fdb, plan.routes]).toEqual([[], [], []])
    expect(removals([HOST2, HOST3], present)).toEqual(NOTHING)
  })

  test('with equal entries of the operator leaves their neighbour and route alone, also when it leaves', () => {
    const { neighbors, fdb, routes } = programmed([HOST2])
    const asStatic = <Entry>(entry: Entry) => ({ ...entry, protocol: 'static' })
    const present = { neighbors: neighbors.map(asStatic), fdb, routes: routes.map(asStatic) }
    expect(additions([HOST2], present)).toMatchObject(NOTHING)
    expect(removals([], present)).toEqual(NOTHING)
  })

  test('with a new MAC changes neighbour and FDB, and the FDB entry of the old MAC is deleted', () => {
    const changed = [peerLease('10.244.2.0/24', '192.0.2.2', '02:00:00:00:00:99')]
    const present = programmed([HOST2])
    const plan = additions(changed, present)
    expect([plan.neighbors.length, plan.fdb.length, plan.routes.length]).toEqual([1, 1, 0])
    expect(removals(changed, present).fdb).toEqual(['fdb delete 02:00:00:00:00:02 dev flannel.1 dst 192.0.2.2 self'])
  })

  test('with a new address changes the FDB entry only', () => {
    const moved = [peerLease('10.244.2.0/24', '192.0.2.77', '02:00:00:00:00:02')]
    const present = programmed([HOST2])
    const plan = additions(moved, present)
    expect(commands(plan.fdb)).toEqual(['fdb replace 02:00:00:00:00:02 dev flannel.1 dst 192.0.2.77 self permanent'])
    expect([plan.neighbors, plan.routes]).toEqual([[], []])
    expect(removals(moved, present).fdb).toEqual([])
  })

  test('that has left loses its route first', () => {
    expect(removals([HOST3], programmed([HOST2, HOST3]))).toEqual({
      routes: ['route delete 10.244.2.0/24 via 10.244.2.0 dev flannel.1 proto 142'],
      fdb: ['fdb delete 02:00:00:00:00:02 dev flannel.1 dst 192.0.2.2 self'],
      neighbors: ['neigh delete 10.244.2.0 dev flannel.1'],
    })
  })
})

describe('entries of other programs', () => {
  const FOREIGN: PresentRows = {
    neighbors: [
      { dst: '10.244.8.0', lladdr: '02:00:00:00:00:08', state: ['REACHABLE'] },
      { dst: '10.244.9.0', lladdr: '02:00:00:00:00:09', state: ['PERMANENT'] },
    ],
    fdb: [
      { mac: '02:00:00:00:00:08', dst: '192.0.2.8' },
      { mac: '02:00:00:00:00:09', dst: '192.0.2.9', state: 'permanent' },
      { mac: '33:33:00:00:00:01', state: 'permanent' },
    ],
    routes: [
      { dst: '10.244.8.0/24', gateway: '10.244.8.0', dev: 'flannel.1', protocol: 'static' },
      { dst: '10.244.2.0/24', dev: 'eth0', protocol: 'static', metric: 50 },
    ],
  }

  test('stay: routes and neighbours without the daemon’s tag, and FDB entries of other MACs', () => {
    expect(removals([], FOREIGN)).toEqual(NOTHING)
  })

  test('do not hide entries of the daemon, nor that some are missing', () => {
    const own = programmed([HOST2])
    const both = {
      neighbors: [...own.neighbors, ...FOREIGN.neighbors],
      fdb: [...own.fdb, ...FOREIGN.fdb],
      routes: [...own.routes, ...FOREIGN.routes],
    }
    expect(additions([HOST2], both)).toEqual({ ...NOTHING, blocked: new Map() })
    const { routes } = additions([HOST2], { ...both, routes: FOREIGN.routes })
    expect(commands(routes)).toEqual(['route add 10.244.2.0/24 via 10.244.2.0 dev flannel.1 onlink proto 142'])
  })

  describe('a route to a peer’s subnet', () => {
    const plan = (...routes: PresentRows['routes']) => {
      const other = programmed([HOST3])
      const planned = additions([HOST2, HOST3], { ...other, routes: [...other.routes, ...routes] })
      return { commands: commands(planned.routes), blocked: [...planned.blocked] }
    }
    const INTO = { dst: '10.244.2.0/24', gateway: '10.244.2.0', dev: 'flannel.1' }
    const conflict = (route: string) => ['10.244.2.0/24', condition('route-conflict', '10.244.2.0/24', { route })]
    const REPLACED = ['route replace 10.244.2.0/24 via 10.244.2.0 dev flannel.1 onlink proto 142']

    test.each([
      [{ dst: INTO.dst, dev: 'eth0', protocol: 'boot' }, '10.244.2.0/24 dev eth0 proto boot'],
      [
        { ...INTO, gateway: '192.0.2.9', dev: 'eth0', protocol: 'bird' },
        '10.244.2.0/24 via 192.0.2.9 dev eth0 proto bird',
      ],
      [{ ...INTO, gateway: '10.244.9.0', protocol: 'boot' }, '10.244.2.0/24 via 10.244.9.0 dev flannel.1 proto boot'],
      [{ dst: INTO.dst, type: 'unreachable', protocol: 'static' }, 'unreachable 10.244.2.0/24 proto static'],
    ])('of another process stays in its place, and the peer is pending: %o', (route, words) => {
      expect(plan(route)).toEqual({ commands: [], blocked: [conflict(words)] })
    })

    test.each(['boot', 'unspec', undefined])('that flannel left (proto %s) becomes ours', (protocol) => {
      const left = protocol === undefined ? INTO : { ...INTO, protocol }
      expect(plan(left)).toEqual({ commands: REPLACED, blocked: [] })
    })

    test('of another process with the same gateway and device is used', () => {
      expect(plan({ ...INTO, protocol: 'static' })).toEqual({ commands: [], blocked: [] })
    })

    test('of the daemon with another gateway or device is replaced', () => {
      expect(plan({ ...INTO, dev: 'eth0', gateway: '192.0.2.2', protocol: '142' }).commands).toEqual(REPLACED)
    })

    test('of IPv6 with a lower metric hides that of the daemon, and only that subnet of the peer is pending', () => {
      const dual = peerLease('10.244.4.0/24', '192.0.2.4', '02:00:00:00:00:04', 'fd00:10:244:4::/64')
      const hiding = { dst: 'fd00:10:244:4::/64', dev: 'eth0', protocol: 'kernel', metric: 256 }
      const { routes, blocked } = additions([dual], { ...NOTHING, routes: [hiding] })
      expect(routes.map(({ subnet }) => subnet)).toEqual(['10.244.4.0/24'])
      expect([...blocked.keys()]).toEqual(['fd00:10:244:4::/64'])
    })
  })

  test('a learnt FDB entry expires, so it does not replace an entry of the daemon', () => {
    const present = { ...programmed([HOST2]), fdb: [{ mac: '02:00:00:00:00:02', dst: '192.0.2.2', state: '' }] }
    expect(additions([HOST2], present).fdb).toHaveLength(1)
  })

  test('an FDB entry that this process has added is deleted although its neighbour entry is gone', () => {
    const present = { ...programmed([HOST2]), neighbors: [] }
    expect(removals([], present).fdb).toEqual([])
    expect(removals([], present, new Set(['02:00:00:00:00:02'])).fdb).toHaveLength(1)
  })
})

test('the plan adds each missing row once and removes no wanted row, whatever was there before', () => {
  const lease = fc
    .record({ subnet: fc.integer({ min: 1, max: 40 }), ip: fc.integer({ min: 1, max: 250 }), mac: fc.nat(5) })
    .map(({ subnet, ip, mac }) =>
      peerLease(`10.244.${subnet}.0/24`, formatIpv4(0xc0000200 + ip), formatMac(0x020000000000 + subnet * 16 + mac)),
    )
  const leases = fc.uniqueArray(lease, { selector: (one) => one.tunnels[0].subnet.address })
  fc.assert(
    fc.property(leases, leases, (before, after) => {
      const rows = desiredRows(after, LOCAL)
      const present = programmed(before)
      const plan = planProgram('flannel.1', rows, present)
      const removal = planRemoval('flannel.1', rows, present)
      const kept = new Set(before.map((one) => one.tunnels[0].subnet.address))
      expect(plan.routes).toHaveLength(after.filter((one) => !kept.has(one.tunnels[0].subnet.address)).length)
      const wanted = new Set(after.map((one) => one.tunnels[0].subnet.address))
      expect(removal.routes).toHaveLength(before.filter((one) => !wanted.has(one.tunnels[0].subnet.address)).length)
      for (const { mac } of rows) expect(removal.fdb.join()).not.toContain(`delete ${mac}`)
    }),
  )
})

describe('a dual-stack peer', () => {
  const DUAL = peerLease('10.244.4.0/24', '192.0.2.4', '02:00:00:00:00:04', 'fd00:10:244:4::/64')

  test('has a neighbour and an onlink route for each subnet, and one FDB entry', () => {
    const plan = additions([DUAL], NOTHING)
    expect(commands(plan.neighbors)).toEqual([
      'neigh replace 10.244.4.0 lladdr 02:00:00:00:00:04 dev flannel.1 nud permanent protocol 142',
      'neigh replace fd00:10:244:4:: lladdr 02:00:00:00:00:04 dev flannel.1 nud permanent protocol 142',
    ])
    expect(commands(plan.fdb)).toEqual(['fdb replace 02:00:00:00:00:04 dev flannel.1 dst 192.0.2.4 self permanent'])
    expect(commands(plan.routes)).toEqual([
      'route add 10.244.4.0/24 via 10.244.4.0 dev flannel.1 onlink proto 142',
      'route add fd00:10:244:4::/64 via fd00:10:244:4:: dev flannel.1 onlink proto 142',
    ])
    expect(plan.routes.map(({ subnet }) => subnet)).toEqual(['10.244.4.0/24', 'fd00:10:244:4::/64'])
  })

  test('that is there already needs no command, and can lose its IPv6 subnet alone', () => {
    const present = programmed([DUAL])
    const { neighbors, fdb, routes } = additions([DUAL], present)
    expect([neighbors, fdb, routes]).toEqual([[], [], []])
    expect(removals([withSubnets(DUAL, '10.244.4.0/24')], present)).toEqual({
      routes: ['route delete fd00:10:244:4::/64 via fd00:10:244:4:: dev flannel.1 proto 142'],
      fdb: [],
      neighbors: ['neigh delete fd00:10:244:4:: dev flannel.1'],
    })
  })
})

describe('of leases that need the same entry', () => {
  /** Subnets with rows, and the reasons of those without. */
  const judged = (...leases: Lease[]) => {
    const { rows, refused } = programmable(desiredRows(leases, LOCAL))
    return { programmed: subnetsOf(rows), refused: Object.fromEntries(refused) }
  }

  test('with the MAC of cloned machines, the first has rows and the others are refused', () => {
    const copy = peerLease('10.244.4.0/24', '192.0.2.4', '02:00:00:00:00:02', 'fd00:10:244:4::/64')
    const moved = peerLease('10.244.5.0/24', '192.0.2.2', '02:00:00:00:00:02')
    const twin = (subnet: string) =>
      condition('mac-duplicate', subnet, { mac: '02:00:00:00:00:02', holder: '192.0.2.2' })
    expect(judged(HOST2, HOST3, copy, moved)).toEqual({
      programmed: ['10.244.2.0/24', '10.244.3.0/24', '10.244.5.0/24'],
      refused: {
        '10.244.4.0/24': twin('10.244.4.0/24'),
        'fd00:10:244:4::/64': twin('fd00:10:244:4::/64'),
      },
    })
  })

  test('with a first address that overlapping subnets share, the first has rows, also for IPv6', () => {
    const larger = peerLease('10.244.8.0/22', '192.0.2.8', '02:00:00:00:00:08', 'fd00:10:244:8::/64')
    const smaller = peerLease('10.244.8.0/24', '192.0.2.9', '02:00:00:00:00:09')
    const inIpv6 = peerLease('10.244.4.0/24', '192.0.2.4', '02:00:00:00:00:04', 'fd00:10:244:8::/80')
    const overlap = (subnet: string, gateway: string, holder: string) => {
      return condition('gateway-duplicate', subnet, { gateway, holder })
    }
    expect(judged(larger, smaller, inIpv6)).toEqual({
      programmed: ['10.244.8.0/22', 'fd00:10:244:8::/64', '10.244.4.0/24'],
      refused: {
        '10.244.8.0/24': overlap('10.244.8.0/24', '10.244.8.0', '10.244.8.0/22'),
        'fd00:10:244:8::/80': overlap('fd00:10:244:8::/80', 'fd00:10:244:8::', 'fd00:10:244:8::/64'),
      },
    })
  })

  test('no two rows want different values of one entry', () => {
    const lease = fc
      .record({
        third: fc.constantFrom(8, 9),
        length: fc.integer({ min: 22, max: 26 }),
        host: fc.integer({ min: 2, max: 4 }),
        mac: fc.integer({ min: 2, max: 4 }),
        ipv6Length: fc.constantFrom(null, 64, 80),
      })
      .map(({ third, length, host, mac, ipv6Length }) => {
        const ipv6 = ipv6Length === null ? undefined : `fd00:10:244:8::/${ipv6Length}`
        return peerLease(`10.244.${third}.0/${length}`, `192.0.2.${host}`, `02:00:00:00:00:0${mac}`, ipv6)
      })
    fc.assert(
      fc.property(fc.array(lease, { maxLength: 6 }), (leases) => {
        const { rows } = programmable(desiredRows(leases, LOCAL))
        const gateways = rows.flatMap(({ subnets }) => subnets).map(({ gateway }) => gateway)
        expect(new Set(gateways).size).toBe(gateways.length)
        const ends = new Set(rows.map(({ mac, underlayAddress }) => `${mac} ${underlayAddress}`))
        expect(new Set(rows.map(({ mac }) => mac)).size).toBe(ends.size)
      }),
    )
  })

  test('a subnet that is in two of them is programmed for the first, and not refused', () => {
    const first = peerLease('10.244.8.0/24', '192.0.2.8', '02:00:00:00:00:08', 'fd00:10:244:8::/64')
    const second = peerLease('10.244.4.0/24', '192.0.2.4', '02:00:00:00:00:04', 'fd00:10:244:8::/64')
    const programmed = ['10.244.8.0/24', 'fd00:10:244:8::/64', '10.244.4.0/24']
    expect(judged(first, second)).toEqual({ programmed, refused: {} })
  })
})

test('the entries of a departed peer are removed if its route has the tag of flanneld, and stay without a tag', () => {
  const { routes, neighbors, fdb } = programmed([HOST2])
  const left = (protocol: string): PresentRows => ({
    routes: routes.map((route) => ({ ...route, protocol })),
    neighbors: neighbors.map(({ protocol: _, ...entry }) => entry),
    fdb,
  })
  const ofOurs = removals([], programmed([HOST2]))
  expect(removals([], left('77'))).toEqual({ ...ofOurs, routes: [ofOurs.routes[0]!.replace('proto 142', 'proto 77')] })
  expect(removals([], left('boot'))).toEqual({ routes: [], fdb: [], neighbors: [] })
  expect(removals([HOST2], left('77'))).toEqual({ routes: [], fdb: [], neighbors: [] })
  expect(commands(additions([HOST2], left('77')).routes)).toEqual([
    expect.stringMatching(/^route replace .* proto 142$/),
  ])
})
