// The stand-in for AWS refuses what EC2 and IMDSv2 refuse: a lenient one would let a faulty client pass.
import aws4 from 'aws4'
import { expect, test } from 'vitest'
import { type LoopbackCloud, loopbackCloud } from '../../../../support/lab/loopback-cloud.ts'

const ROUTE = { RouteTableId: 'rtb-00000001', DestinationCidrBlock: '10.244.1.0/24' }
const TO_HOST1 = { ...ROUTE, NetworkInterfaceId: 'eni-00000001' }

async function keysOf({ metadata }: LoopbackCloud) {
  const session = { method: 'PUT', headers: { 'x-aws-ec2-metadata-token-ttl-seconds': '60' } }
  const token = await (await fetch(`http://${metadata}/latest/api/token`, session)).text()
  const url = `http://${metadata}/latest/meta-data/iam/security-credentials/lab-node`
  const keys = JSON.parse(await (await fetch(url, { headers: { 'x-aws-ec2-metadata-token': token } })).text())
  return { accessKeyId: keys.AccessKeyId, secretAccessKey: keys.SecretAccessKey, sessionToken: keys.Token }
}

type Keys = Awaited<ReturnType<typeof keysOf>>

async function call({ api }: LoopbackCloud, keys: Keys, Action: string, parameters = {}, region = 'lab-local-1') {
  const body = new URLSearchParams({ Action, Version: '2016-11-15', ...parameters }).toString()
  const { headers } = aws4.sign({ host: api, service: 'ec2', region, body }, keys)
  const response = await fetch(`http://${api}/`, { method: 'POST', headers: headers as Record<string, string>, body })
  const text = await response.text()
  return { text, code: /<Code>(.*)<\/Code>/.exec(text)?.[1] ?? String(response.status) }
}

test('metadata needs the token of a session', async () => {
  const { metadata } = await loopbackCloud('aws-vpc')
  const statusOf = async (path: string, init = {}) => (await fetch(`http://${metadata}/latest/${path}`, init)).status
  expect(await statusOf('meta-data/instance-id')).toBe(401)
  const guessed = { headers: { 'x-aws-ec2-metadata-token': `made-up-session.${Date.now() + 60_000}.00` } }
  expect(await statusOf('meta-data/instance-id', guessed)).toBe(401)
  expect(await statusOf('api/token', { method: 'PUT' })).toBe(400)
})

test('a call needs the secret, the session token and the region', async () => {
  const cloud = await loopbackCloud('aws-vpc')
  const keys = await keysOf(cloud)
  const answers = await Promise.all([
    call(cloud, keys, 'DescribeInstances'),
    call(cloud, { ...keys, secretAccessKey: 'wrong' }, 'DescribeInstances'),
    call(cloud, { ...keys, sessionToken: undefined }, 'DescribeInstances'),
    call(cloud, keys, 'DescribeInstances', {}, 'lab-other-1'),
  ])
  expect(answers.map(({ code }) => code)).toEqual(['200', 'AuthFailure', 'AuthFailure', 'AuthFailure'])
})

test('credentials that have expired stay so, and new ones work', async () => {
  const cloud = await loopbackCloud('aws-vpc')
  const keys = await keysOf(cloud)
  cloud.faults = [{ kind: 'credentials-expired' }]
  expect(await keysOf(cloud)).toEqual(keys)
  cloud.faults = []
  expect((await call(cloud, keys, 'DescribeInstances')).code).toBe('RequestExpired')
  expect((await call(cloud, await keysOf(cloud), 'DescribeInstances')).code).toBe('200')
})

test('routes are created once, replaced and deleted only if they exist, and never by a dry run', async () => {
  const cloud = await loopbackCloud('aws-vpc')
  const keys = await keysOf(cloud)
  const steps: [string, object, string][] = [
    ['CreateRoute', { ...TO_HOST1, DryRun: 'true' }, 'DryRunOperation'],
    ['ReplaceRoute', TO_HOST1, 'InvalidParameterValue'],
    ['DeleteRoute', ROUTE, 'InvalidRoute.NotFound'],
    ['CreateRoute', { ...TO_HOST1, DestinationCidrBlock: '192.168.56.128/25' }, 'InvalidParameterValue'],
    ['CreateRoute', { ...TO_HOST1, RouteTableId: 'rtb-9' }, 'InvalidRouteTableID.NotFound'],
    ['CreateRoute', { ...ROUTE, NetworkInterfaceId: 'eni-9' }, 'InvalidNetworkInterfaceID.NotFound'],
    ['CreateRoute', { ...TO_HOST1, DestinationCidrBlock: '10.244.1.7/24' }, '200'],
    ['CreateRoute', TO_HOST1, 'RouteAlreadyExists'],
    ['ReplaceRoute', { ...ROUTE, InstanceId: 'i-00000002' }, '200'],
    ['RunInstances', {}, 'InvalidAction'],
  ]
  for (const [action, parameters, code] of steps) {
    expect((await call(cloud, keys, action, parameters)).code, action).toBe(code)
  }
  expect(cloud.vpc.routes.slice(2)).toEqual([{ table: 'rtb-00000001', destination: '10.244.1.0/24', target: 'host2' }])
})

test('a listing with MaxResults has a page break', async () => {
  const cloud = await loopbackCloud('aws-vpc')
  const keys = await keysOf(cloud)
  const first = (await call(cloud, keys, 'DescribeRouteTables', { MaxResults: '100' })).text
  const NextToken = /<nextToken>(.*)<\/nextToken>/.exec(first)![1]
  const second = (await call(cloud, keys, 'DescribeRouteTables', { MaxResults: '100', NextToken })).text
  const tablesIn = (text: string) => [...new Set(text.match(/rtb-\d+/g))]
  expect([first, second].map(tablesIn)).toEqual([['rtb-00000001'], ['rtb-00000002']])
  expect(second).not.toContain('nextToken')
})

test('text of the caller stays text, and a call past its limit is refused', async () => {
  const cloud = await loopbackCloud('aws-vpc')
  const keys = await keysOf(cloud)
  expect((await call(cloud, keys, 'DescribeInstances', { 'InstanceId.1': '<a>' })).text).not.toContain('<a>')
  expect((await call(cloud, keys, 'DescribeInstances', { Padding: 'x'.repeat(70_000) })).code).toBe('413')
})
