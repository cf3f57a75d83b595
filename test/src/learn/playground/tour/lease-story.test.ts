// The lease story shows what the daemon's own code decides, whichever subnet the new host draws.
import { describe, expect, test } from 'vitest'
import { formatPrefix } from '../../../../../dataplane/index.ts'
import { FLAGS } from '../../../../../src/config/flag-table.ts'
import { parseNetworkConfig } from '../../../../../src/config/network-config.ts'
import {
  CONFIG_TEXT,
  RENEW_MARGIN_HOURS,
  type Scene,
  STORE_PREFIX,
  tellLeaseStory,
} from '../../../../../src/learn/playground/tour/lease-story.ts'
import { fitsRange } from '../../../../../src/model/lease/allocate.ts'
import { parseLeaseValue, parseSubnetKey } from '../../../../../src/model/lease/flannel-json.ts'
import { parseSubnetFile } from '../../../../../src/model/state/subnet-file.ts'

const SEEDS = [1, 2, 3, 4]

const newLease = ({ leases }: Scene) => leases.find(({ host }) => host === 'host3')
const rowsOf = ({ hosts }: Scene) => hosts.slice(0, 2).map(({ rows }) => rows)
const reached = ({ pings }: Scene) => pings.filter(({ isAnswered }) => isAnswered).map(({ to }) => to)

test('the subnet of the new host is drawn, not fixed', () => {
  expect(new Set(SEEDS.map((seed) => newLease(tellLeaseStory(seed).lease)!.subnet)).size).toBeGreaterThan(2)
})

test('the story uses the defaults of the daemon', () => {
  const defaults = Object.fromEntries(FLAGS.map((flag) => [flag.name, flag.default]))
  expect(defaults).toMatchObject({
    'etcd-prefix': STORE_PREFIX,
    'subnet-lease-renew-margin': `${RENEW_MARGIN_HOURS * 60}`,
  })
})

describe.each(SEEDS)('seed %i', (seed) => {
  const story = tellLeaseStory(seed)
  const lease = newLease(story.lease)!

  test('the daemon reads the config, the lease and subnet.env as they are shown', () => {
    const config = parseNetworkConfig(CONFIG_TEXT)
    expect(fitsRange(config.ipv4!, parseSubnetKey(lease.key)![0])).toBe(true)
    expect(parseLeaseValue(lease.value)).toMatchObject({
      backendType: config.backendType,
      backendData: { VtepMAC: lease.mac },
    })
    const text = story.file.hosts[2]!.subnetFile!
    expect(formatPrefix(parseSubnetFile(text).subnet!)).toBe(lease.subnet)
    expect(text).toContain('FLANNEL_MTU=1450\n')
  })

  test('the lease comes after the config, and subnet.env after the lease', () => {
    expect(newLease(story.config)).toBeUndefined()
    expect(story.lease.hosts[2]).toMatchObject({ subnetFile: null, rows: { routes: [] } })
    expect(story.file.hosts[2]!.rows.routes).toHaveLength(2)
  })

  test('the other hosts gain three rows when their watches fire, and reach the new pod from then on', () => {
    expect(rowsOf(story.file)).toEqual(rowsOf(story.before))
    expect(story.file.pings).toMatchObject([{ isAnswered: true }, { to: 'pod3.1', isAnswered: false }])
    const nextHop = lease.subnet.split('/')[0]
    for (const { routes, neighbours, fdb } of rowsOf(story.watch)) {
      expect(routes.slice(1)).toEqual([{ subnet: lease.subnet, via: nextHop, device: 'flannel.1' }])
      expect(neighbours.slice(1)).toEqual([{ address: nextHop, mac: lease.mac }])
      expect(fdb.slice(1)).toEqual([{ mac: lease.mac, destination: story.watch.hosts[2]!.address }])
    }
    expect(reached(story.watch)).toEqual(['pod2.1', 'pod3.1'])
  })

  test('neither a renewal nor an outage changes a row', () => {
    expect([story.renew.hours, newLease(story.renew)!.hoursLeft]).toEqual([23, 24])
    for (const scene of [story.renew, story.away]) {
      expect(rowsOf(scene)).toEqual(rowsOf(story.watch))
      expect(reached(scene)).toEqual(['pod2.1', 'pod3.1'])
    }
  })

  test('only the lease that is not renewed expires, and its rows go', () => {
    expect(story.expire.hours).toBe(23 + 24)
    expect(story.expire.leases.map(({ host }) => host)).toEqual(['host1', 'host2'])
    expect(rowsOf(story.expire)).toEqual(rowsOf(story.before))
    expect(reached(story.expire)).toEqual(['pod2.1'])
  })
})
