// A node's own route in the cloud: when it is written, when it is not, and what the node reports.

import { readdirSync, readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { isReady } from '../../../../../src/model/status/node-state.ts'
import {
  CLOUD_RESYNC_MS,
  cloudLease,
  ec2Refusal,
  MemoryVpc,
  subnetOfHost,
} from '../../../../support/host/memory-vpc.ts'

const OWN = subnetOfHost(1)
const CREATED = `1 CreateRoute rtb-a ${OWN}`
const REPLACED = `1 ReplaceRoute rtb-a ${OWN}`
const ONE_CHECK_MS = 1.25 * CLOUD_RESYNC_MS
const HOUR_MS = 3_600_000

test('is written once: neither later checks nor a restart write again', async () => {
  const vpc = new MemoryVpc()
  vpc.checked.add(1)
  const { backend, codes } = await vpc.start(1)
  expect([vpc.tables, codes()]).toEqual([{ 'rtb-a': { [OWN]: 'eni-1' }, 'rtb-b': {} }, []])
  await vpc.clock.advance(HOUR_MS)
  await backend.stop('keep')
  expect(vpc.clock.timers).toBe(0)
  await vpc.start(1)
  expect(vpc.writes).toEqual(['1 ModifyNetworkInterfaceAttribute', CREATED])
})

test('is restored at the next check, and at once after SIGHUP', async () => {
  const vpc = new MemoryVpc()
  const { backend } = await vpc.start(1)
  await vpc.clock.advance(1000)
  delete vpc.tables['rtb-a']![OWN]
  await vpc.clock.advance(ONE_CHECK_MS)
  await vpc.clock.advance(1000)
  delete vpc.tables['rtb-a']![OWN]
  backend.resync()
  await vpc.clock.advance(0)
  expect(vpc.writes).toEqual([CREATED, CREATED, CREATED])
})

describe('readings that lag', () => {
  test('cause no second write, and no condition', async () => {
    const vpc = new MemoryVpc()
    vpc.freeze()
    const { codes, log } = await vpc.start(1)
    await vpc.clock.advance(4000)
    expect([vpc.calls.filter((call) => call === 'CreateRoute').length, codes()]).toEqual([1, []])
    expect(log.lines.map(({ event }) => event)).toEqual(['cloud-route-created'])
  })

  test('behind the write of the previous daemon are reported only if they last', async () => {
    const vpc = new MemoryVpc()
    vpc.freeze()
    vpc.tables['rtb-a']![OWN] = 'eni-1'
    const { codes } = await vpc.start(1)
    expect(codes()).toEqual([])
    await vpc.clock.advance(20_000)
    expect(codes()).toEqual(['cloud-route-missing', 'cloud-call-refused'])
    vpc.frozen = null
    await vpc.clock.advance(ONE_CHECK_MS)
    expect([codes(), vpc.writes]).toEqual([[], []])
  })
})

describe('a route of the subnet to another instance', () => {
  function withEarlierHolder() {
    const vpc = new MemoryVpc()
    vpc.tables['rtb-a']![OWN] = 'eni-9'
    return vpc
  }

  test('is replaced without a gap', async () => {
    const vpc = withEarlierHolder()
    await vpc.start(1)
    expect(vpc.writes).toEqual([REPLACED])
  })

  test('is deleted and created by a role without ReplaceRoute', async () => {
    const vpc = withEarlierHolder()
    vpc.refusals.set('ReplaceRoute', ec2Refusal('UnauthorizedOperation', 'no', 403))
    const { codes } = await vpc.start(1)
    expect([vpc.writes, codes()]).toEqual([[`1 DeleteRoute rtb-a ${OWN}`, CREATED], []])
  })

  test('stays until the store confirms the lease: that instance may hold the subnet now', async () => {
    const vpc = withEarlierHolder()
    const { codes, standing } = await vpc.start(1, [], { standing: { isCurrent: false } })
    await vpc.clock.advance(HOUR_MS)
    expect([vpc.writes, codes()]).toEqual([[], ['cloud-route-missing']])
    standing.isCurrent = true
    await vpc.clock.advance(ONE_CHECK_MS)
    expect([vpc.writes, codes()]).toEqual([[REPLACED], []])
  })

  test('is not fought over by two clusters with one Network', async () => {
    const vpc = new MemoryVpc()
    const nodes = [await vpc.start(1), await vpc.start(9, [], { subnet: OWN })]
    await vpc.clock.advance(1.5 * HOUR_MS)
    expect(vpc.writes).toEqual([CREATED, `9 ReplaceRoute rtb-a ${OWN}`, REPLACED])
    expect(nodes.map(({ codes }) => codes())).toEqual([[], ['cloud-route-missing', 'cloud-route-foreign']])
  })

  test('is replaced again if the same mistake is made hours later', async () => {
    const vpc = withEarlierHolder()
    await vpc.start(1)
    await vpc.clock.advance(2 * HOUR_MS)
    vpc.tables['rtb-a']![OWN] = 'eni-9'
    await vpc.clock.advance(ONE_CHECK_MS)
    expect(vpc.writes).toEqual([REPLACED, REPLACED])
  })
})

test.each([
  ['while the store is away', { isCurrent: false }, [CREATED]],
  ['not with an expired lease', { isCurrent: false, isOwnExpired: true }, []],
])('is created %s', async (_, standing, writes) => {
  const vpc = new MemoryVpc()
  await vpc.start(1, [], { standing })
  expect(vpc.writes).toEqual(writes)
})

test.each([
  ['to a gateway', OWN, 'pcx-1', [], ['cloud-route-missing', 'cloud-route-foreign']],
  ['of a part of the subnet', '10.244.1.128/25', 'eni-9', [CREATED], ['cloud-route-foreign']],
  ['of a larger range', '10.244.0.0/16', 'tgw-1', [CREATED], []],
])('a route %s is never changed', async (_, destination, target, writes, wanted) => {
  const vpc = new MemoryVpc()
  vpc.tables['rtb-a']![destination] = target
  const { codes, backend } = await vpc.start(1)
  await vpc.clock.advance(HOUR_MS)
  expect([vpc.writes, codes()]).toEqual([writes, wanted])
  await backend.stop('remove')
  expect(vpc.tables['rtb-a']).toEqual({ [destination]: target })
})

describe('tables', () => {
  const ALL = { [OWN]: 'eni-1', [subnetOfHost(2)]: 'eni-2' }

  test('of two zones get both routes within seconds of a join, and a third table gets none', async () => {
    const vpc = new MemoryVpc()
    vpc.inSecondZone.add(2)
    vpc.tables['rtb-c'] = {}
    const { backend } = await vpc.start(1)
    await vpc.clock.advance(5000)
    await backend.setPeers([cloudLease(2)])
    await vpc.clock.advance(1000)
    expect(backend.report().paths.get(subnetOfHost(2))).toMatchObject({ reason: { code: 'cloud-peer-unrouted' } })
    await vpc.start(2, [cloudLease(1)])
    await vpc.clock.advance(5000)
    expect(vpc.tables).toEqual({ 'rtb-a': ALL, 'rtb-b': ALL, 'rtb-c': {} })
    expect(backend.report().paths.get(subnetOfHost(2))).toEqual({ kind: 'direct', reason: null })
  })

  test('of another cluster with the same subnets are left alone, and its instances are looked up once', async () => {
    const vpc = new MemoryVpc()
    const theirs = { [OWN]: 'eni-8', [subnetOfHost(2)]: 'eni-9' }
    vpc.tables['rtb-b'] = { ...theirs }
    const { backend, codes } = await vpc.start(1, [cloudLease(2)])
    await vpc.clock.advance(HOUR_MS)
    await backend.setPeers([])
    await vpc.clock.advance(HOUR_MS)
    expect([vpc.tables['rtb-b'], codes()]).toEqual([theirs, []])
    const count = (action: string) => vpc.calls.filter((call) => call === action).length
    expect(count('DescribeInstances')).toBe(count('DescribeRouteTables') + 1)
  })

  test('are only those of RouteTableID, of which an unknown one is named', async () => {
    const vpc = new MemoryVpc()
    const { backend } = await vpc.start(1, [], { routeTables: ['rtb-b', 'rtb-x'] })
    expect(vpc.writes).toEqual([`1 CreateRoute rtb-b ${OWN}`])
    expect(backend.report().conditions).toEqual([{ code: 'cloud-table-unknown', subject: 'rtb-x', data: {} }])
  })
})

describe('a refused call', () => {
  test.each([
    ['CreateRoute', ec2Refusal('RouteLimitExceeded'), 'cloud-quota-reached', 'rtb-a'],
    ['CreateRoute', ec2Refusal('UnauthorizedOperation', 'no', 403), 'cloud-permission-missing', 'ec2:CreateRoute'],
    ['CreateRoute', ec2Refusal('InvalidParameterValue'), 'cloud-call-refused', 'ec2:CreateRoute'],
    ['DescribeInstances', ec2Refusal('AuthFailure', 'no', 401), 'cloud-credentials-unusable', 'credentials'],
    ['DescribeRouteTables', ec2Refusal('RequestLimitExceeded', 'no', 503), 'cloud-throttled', expect.any(String)],
    ['DescribeRouteTables', { status: 502, body: '<html>' }, 'cloud-unreachable', expect.any(String)],
  ])('%s %j is a condition, is logged once, and is repeated with back-off', async (action, answer, code, subject) => {
    const vpc = new MemoryVpc()
    vpc.refusals.set(action, answer)
    const { backend, log, codes } = await vpc.start(1)
    await vpc.clock.advance(10 * CLOUD_RESYNC_MS)
    expect(backend.report().conditions).toMatchObject([{ code: 'cloud-route-missing' }, { code, subject }])
    expect(vpc.calls.filter((call) => call === action).length).toBeLessThan(60)
    vpc.refusals.clear()
    await vpc.clock.advance(CLOUD_RESYNC_MS)
    expect([codes(), vpc.writes]).toEqual([[], [CREATED]])
    expect(log.lines.map(({ event }) => event)).toEqual([code, 'cloud-route-created', `${code}-ended`])
  })

  test('to turn the source/destination check off makes the node unready, and its route is still written', async () => {
    const vpc = new MemoryVpc()
    vpc.checked.add(1)
    vpc.refusals.set('ModifyNetworkInterfaceAttribute', ec2Refusal('UnauthorizedOperation', 'no', 403))
    const { codes } = await vpc.start(1)
    expect([codes(), vpc.writes]).toEqual([['cloud-source-check-on', 'cloud-permission-missing'], [CREATED]])
  })
})

test('a restart while the API is away leaves the node ready only for the subnet that was routed', async () => {
  const vpc = new MemoryVpc()
  const { backend, stateDirectory } = await vpc.start(1)
  await backend.stop('keep')
  vpc.refusals.set('DescribeInstances', { status: 500, body: '' })
  const isReadyWith = async (subnet: string) =>
    isReady((await vpc.start(1, [], { stateDirectory, subnet })).backend.report().conditions)
  expect([await isReadyWith(OWN), await isReadyWith(subnetOfHost(7))]).toEqual([true, false])
})

test('a stop that removes deletes the route from all tables, but not that of the next holder', async () => {
  const vpc = new MemoryVpc()
  vpc.tables['rtb-c'] = {}
  const { backend } = await vpc.start(1, [], { routeTables: ['rtb-a', 'rtb-b', 'rtb-c'] })
  vpc.tables['rtb-c'][OWN] = 'eni-9'
  await backend.stop('remove')
  expect(vpc.tables).toEqual({ 'rtb-a': {}, 'rtb-b': {}, 'rtb-c': { [OWN]: 'eni-9' } })
})

test('a stop that cannot remove the route fails', async () => {
  const vpc = new MemoryVpc()
  const { backend } = await vpc.start(1)
  vpc.refusals.set('DeleteRoute', ec2Refusal('UnauthorizedOperation', 'no', 403))
  await expect(backend.stop('remove')).rejects.toThrow('ec2:DeleteRoute is missing')
})

test('a node among hundreds repeats a throttled first write within a second', async () => {
  const vpc = new MemoryVpc()
  vpc.refusals.set('CreateRoute', ec2Refusal('RequestLimitExceeded', 'no', 503))
  const peers = Array.from({ length: 250 }, (_, index) => cloudLease(index + 2))
  await vpc.start(1, peers)
  vpc.refusals.clear()
  await vpc.clock.advance(1000)
  expect(vpc.writes).toEqual([CREATED])
})

test('the credentials are in no file, log line or report of the node', async () => {
  const variables = { AWS_SECRET_ACCESS_KEY: 'hidden-key', AWS_SESSION_TOKEN: 'hidden-token' }
  const { backend, log, stateDirectory } = await new MemoryVpc().start(1, [], { variables })
  expect(readdirSync(stateDirectory)).toEqual(['cloud-route'])
  const record = readFileSync(`${stateDirectory}/cloud-route`, 'utf8')
  expect(JSON.stringify([record, log.lines, backend.report()])).not.toContain('hidden')
})
