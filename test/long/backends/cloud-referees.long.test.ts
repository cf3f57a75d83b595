// The clients of both clouds, and the lab's stand-ins, against what others have made of the same APIs: moto, AWS's own
// client for Python, and Google's discovery document. Everything runs on loopback.
import { expect, onTestFinished, test } from 'vitest'
import { formatPrefix, parsePrefix } from '../../../dataplane/index.ts'
import { systemClock } from '../../../src/base/clock.ts'
import { ec2Endpoint, THROTTLING_CODES, TRANSIENT_CODES } from '../../../src/daemon/backend/cloud/aws-tables.ts'
import type { CloudClient, CloudRequest, CloudResponse } from '../../../src/daemon/backend/cloud/cloud-client.ts'
import { Ec2Client } from '../../../src/daemon/backend/cloud/ec2-client.ts'
import { GceClient } from '../../../src/daemon/backend/cloud/gce-client.ts'
import { run } from '../../../src/host/command.ts'
import { withManualRoute } from '../../../src/learn/lab/cloud/manual-routes.ts'
import { withForwarding } from '../../../src/learn/lab/cloud/vpc.ts'
import { Discovery } from '../../support/cloud-referees/discovery.ts'
import { Moto } from '../../support/cloud-referees/moto.ts'
import { refereeCommand, requireReferees } from '../../support/cloud-referees/python.ts'
import { LOOPBACK, loopbackCloud } from '../../support/lab/loopback-cloud.ts'

const SUBNET = parsePrefix('10.244.1.0/24')!

function clientOptions(environment: Record<string, string>) {
  const ended = new AbortController()
  onTestFinished(() => ended.abort())
  return { environment, clock: systemClock(), signal: ended.signal }
}

/** The routes to SUBNET in all tables. */
async function routesOf(client: CloudClient, address: string) {
  const { tables } = await client.read(address)
  return tables.flatMap(({ routes }) => routes).filter((one) => formatPrefix(one.destination) === formatPrefix(SUBNET))
}

test('the client of AWS works with moto, which checks its signatures and permissions', async (context) => {
  requireReferees(context)
  const moto = await Moto.start()
  const [first, second] = await moto.createInstances()
  const reads = ['ec2:DescribeInstances', 'ec2:DescribeRouteTables']
  const ofFlannel = [...reads, 'ec2:CreateRoute', 'ec2:DeleteRoute']
  const users = {
    node: await moto.createUser('node', [...ofFlannel, 'ec2:ReplaceRoute', 'ec2:ModifyNetworkInterfaceAttribute']),
    flannel: await moto.createUser('flannel', ofFlannel),
    reader: await moto.createUser('reader', reads),
  }
  await moto.checkCallers()
  const clientOf = async (keys: Record<string, string>, instance = first) =>
    new Ec2Client(clientOptions({ ...(await moto.endpointsOf(instance)), ...keys }))
  const client = await clientOf(users.node)
  const routes = () => routesOf(client, first.address)

  const view = await client.read(first.address)
  expect(view).toMatchObject({ target: first.interfaceId, ownTable: first.table })
  expect(view.blocker?.code).toBe('cloud-source-check-on')
  expect(view.tables.map(({ id }) => id).sort()).toEqual([first.table, second.table].sort())
  expect(view.tables.flatMap((table) => table.routes)).toMatchObject([{ isNodeRoute: false }, { isNodeRoute: false }])
  expect((await (await clientOf(users.node, second)).read(second.address)).ownTable).toBe(second.table)

  await client.enableForwarding(first.interfaceId)
  expect((await client.read(first.address)).blocker).toBeNull()

  await client.create(second.table, SUBNET, first.interfaceId)
  const [route] = await routes()
  expect(route).toMatchObject({ table: second.table, target: first.interfaceId, isNodeRoute: true, isDead: false })
  await client.replace(route!, second.interfaceId)
  expect(await routes()).toMatchObject([{ target: second.interfaceId }])
  await (await clientOf(users.flannel)).replace(route!, first.interfaceId)
  expect(await routes()).toMatchObject([{ target: first.interfaceId }])

  await expect((await clientOf(users.reader)).remove(route!)).rejects.toMatchObject({
    condition: { code: 'cloud-permission-missing', subject: 'ec2:DeleteRoute' },
  })
  await expect(
    (await clientOf({ ...users.node, AWS_SECRET_ACCESS_KEY: 'wrong' })).remove(route!),
  ).rejects.toMatchObject({
    condition: { code: 'cloud-credentials-unusable' },
  })
  for (let time = 0; time < 2; time++) await client.remove(route!)
  expect(await routes()).toEqual([])
})

/** Takes its credentials from the metadata service, and parses the answers by AWS's model of the API. */
const BOTO3 = `
import boto3, json
ec2 = boto3.client('ec2', region_name='lab-local-1')
route = dict(RouteTableId='rtb-00000002', DestinationCidrBlock='10.244.1.0/24', NetworkInterfaceId='eni-00000001')
ec2.create_route(**route)
ec2.modify_network_interface_attribute(NetworkInterfaceId='eni-00000001', SourceDestCheck={'Value': False})
try:
    ec2.create_route(**route)
except ec2.exceptions.ClientError as error:
    code = error.response['Error']['Code']
pages = ec2.get_paginator('describe_route_tables').paginate(PaginationConfig={'PageSize': 5})
instance = ec2.describe_instances(InstanceIds=['i-00000001'])['Reservations'][0]['Instances'][0]
print(json.dumps({'code': code, 'pages': [page['RouteTables'] for page in pages], 'instance': instance}))
`

test("AWS's own client works with the stand-in", async (context) => {
  requireReferees(context)
  const { environment } = await loopbackCloud('aws-vpc')
  const output = await run(refereeCommand(environment, 'python', '-c', BOTO3), { timeoutMs: 120_000 })
  const route = { DestinationCidrBlock: '10.244.1.0/24', InstanceId: 'i-00000001', State: 'active' }
  const addresses = [{ PrivateIpAddress: LOOPBACK, Primary: true }]
  expect(JSON.parse(output)).toMatchObject({
    code: 'RouteAlreadyExists',
    pages: [
      [{ RouteTableId: 'rtb-00000001', Associations: [{ Main: true }] }],
      [{ Associations: [{ SubnetId: 'subnet-00000002' }], Routes: [{ GatewayId: 'local' }, {}, route] }],
    ],
    instance: { NetworkInterfaces: [{ SourceDestCheck: false, PrivateIpAddresses: addresses }] },
  })
})

const BOTOCORE_TABLES = `
import json, botocore.session
from botocore.retries.standard import ThrottledRetryableChecker, TransientRetryableChecker
session = botocore.session.get_session()
resolver = session._get_internal_component('endpoint_resolver')
hosts = {
    region: resolver.construct_endpoint('ec2', region)['hostname']
    for partition in session.get_available_partitions()
    for region in session.get_available_regions('ec2', partition)
}
codes = ThrottledRetryableChecker._THROTTLED_ERROR_CODES, TransientRetryableChecker._TRANSIENT_ERROR_CODES
print(json.dumps({'hosts': hosts, 'throttling': codes[0], 'transient': codes[1]}))
`

test("the hosts of all regions and the codes of passing errors are those of AWS's own client", async (context) => {
  requireReferees(context)
  const output = await run(refereeCommand({}, 'python', '-c', BOTOCORE_TABLES), { timeoutMs: 120_000 })
  const { hosts, throttling, transient } = JSON.parse(output)
  const regions = Object.keys(hosts)
  expect(regions).toEqual(expect.arrayContaining(['eu-west-1', 'us-iso-east-1']))
  expect(Object.fromEntries(regions.map((region) => [region, ec2Endpoint(region).host]))).toEqual(hosts)
  expect(THROTTLING_CODES).toEqual(expect.arrayContaining(throttling))
  expect([...THROTTLING_CODES, ...TRANSIENT_CODES]).toEqual(expect.arrayContaining(transient))
})

test('the calls of the client of GCE and the answers of the stand-in follow the discovery document', async (context) => {
  requireReferees(context)
  const cloud = await loopbackCloud('gce')
  cloud.vpc = withManualRoute(withForwarding(cloud.vpc, 'host1', false), { destination: '10.244.9.0/24' }, 'deleted')
  const exchanges: [CloudRequest, CloudResponse][] = []
  const send = async (request: CloudRequest): Promise<CloudResponse> => {
    const { url, method, headers, body = null } = request
    expect([cloud.api, cloud.metadata]).toContain(url.host)
    const response = await fetch(url, { method, headers, body })
    const answer = { status: response.status, body: await response.text() }
    if (url.host === cloud.api) exchanges.push([request, answer])
    return answer
  }
  const client = new GceClient({ ...clientOptions(cloud.environment), send })
  const { ownTable, target } = await client.read(LOOPBACK)
  await client.create(ownTable, SUBNET, target)
  await client.remove((await routesOf(client, LOOPBACK))[0]!)
  cloud.faults = [{ kind: 'quota' }]
  await expect(client.create(ownTable, SUBNET, target)).rejects.toMatchObject({
    condition: { code: 'cloud-quota-reached' },
  })

  const discovery = new Discovery()
  const verdicts = exchanges.map((exchange) => discovery.judge(...exchange))
  expect(verdicts.flatMap(({ faults }) => faults)).toEqual([])
  expect([...new Set(verdicts.map(({ id }) => id.replace('compute.', '')))].sort()).toEqual(
    'globalOperations.get instances.get networks.get routes.delete routes.insert routes.list'.split(' '),
  )
  const [insert, operation] = exchanges.find(([{ method }]) => method === 'POST')!
  const body = JSON.stringify({ ...JSON.parse(insert.body!), name: 'A', priority: undefined, nextHop: 'host1' })
  expect(discovery.judge({ ...insert, body }, { ...operation, body: '{"status":"done"}' }).faults).toEqual([
    'body.name cannot be "A"',
    'body.nextHop is unknown',
    'body.priority is missing',
    'answer.status cannot be "done"',
  ])
})
