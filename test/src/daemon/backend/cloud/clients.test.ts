// The clients of both clouds with a scripted transport: endpoints, credentials, and answers that the lab's cloud never gives.
import { describe, expect, test } from 'vitest'
import { parsePrefix } from '../../../../../dataplane/wire/prefix.ts'
import { INPUT_LIMITS } from '../../../../../src/base/input-limits.ts'
import type { CloudError, CloudRequest, CloudResponse } from '../../../../../src/daemon/backend/cloud/cloud-client.ts'
import { Ec2Client } from '../../../../../src/daemon/backend/cloud/ec2-client.ts'
import { GceClient } from '../../../../../src/daemon/backend/cloud/gce-client.ts'
import { cloudLease, ec2Refusal, MemoryVpc } from '../../../../support/host/memory-vpc.ts'
import { VirtualClock } from '../../../../support/host/virtual-clock.ts'

const ADDRESS = '192.0.2.1'
const SUBNET = parsePrefix('10.244.1.0/24')!
const MINUTE_MS = 60_000

const ok = (body: unknown): CloudResponse => ({
  status: 200,
  body: typeof body === 'string' ? body : JSON.stringify(body),
})

/** Options whose transport records each request, and never connects. */
function scripted(answer: (request: CloudRequest) => CloudResponse | Promise<CloudResponse>, environment = {}) {
  const requests: CloudRequest[] = []
  const send = async (request: CloudRequest) => {
    requests.push(request)
    return answer(request)
  }
  const origins = () => [...new Set(requests.map(({ url }) => url.origin))]
  return { environment, clock: new VirtualClock(), signal: new AbortController().signal, send, requests, origins }
}

const failureOf = (call: Promise<unknown>) =>
  call.then(
    () => expect.unreachable(),
    (error: CloudError) => error,
  )

describe('EC2', () => {
  function onInstance(environment = {}, region = 'eu-west-1') {
    const vpc = new MemoryVpc()
    const metadata = { issued: 0, isAway: false, role: 'node' }
    const options = scripted((request) => {
      const path = request.url.pathname
      if (!path.startsWith('/latest/')) return vpc.sendOf(1)(request)
      if (metadata.isAway) throw Object.assign(new Error('connect'), { code: 'ECONNREFUSED' })
      if (path.endsWith('/token')) return request.method === 'PUT' ? ok('session') : { status: 405, body: '' }
      if (request.headers['X-aws-ec2-metadata-token'] !== 'session') return { status: 401, body: '' }
      if (path.endsWith('/instance-id')) return ok('i-1')
      if (path.endsWith('/region')) return ok(region)
      if (path.endsWith('/security-credentials/')) return metadata.role ? ok(metadata.role) : { status: 404, body: '' }
      metadata.issued += 1
      const Expiration = new Date(options.clock.wallMs() + 60 * MINUTE_MS).toISOString()
      const Token = `made-up/token+${metadata.issued}`
      return ok({ AccessKeyId: 'made-up-id', SecretAccessKey: 'made-up-secret', Token, Expiration })
    }, environment)
    return { vpc, metadata, options, client: new Ec2Client(options) }
  }

  test.each([
    ['eu-west-1', {}, ['http://169.254.169.254', 'https://ec2.eu-west-1.amazonaws.com']],
    ['eusc-de-east-1', {}, ['http://169.254.169.254', 'https://ec2.eusc-de-east-1.amazonaws.eu']],
    ['us-isob-east-1', {}, ['http://169.254.169.254', 'https://ec2.us-isob-east-1.sc2s.sgov.gov']],
    ['cn-north-1', { AWS_ENDPOINT_URL: '' }, ['http://169.254.169.254', 'https://ec2.cn-north-1.amazonaws.com.cn']],
    [
      'eu-west-1',
      {
        AWS_ENDPOINT_URL: 'http://all.test',
        AWS_ENDPOINT_URL_EC2: 'https://ec2.test:8443',
        AWS_EC2_METADATA_SERVICE_ENDPOINT: 'http://[fd00::254]/',
      },
      ['http://[fd00::254]', 'https://ec2.test:8443'],
    ],
  ])('in %s with %j has the endpoints %j', async (region, environment, origins) => {
    const { client, options } = onInstance(environment, region)
    await client.read(ADDRESS)
    expect(options.origins()).toEqual(origins)
    expect(options.requests.at(-1)!.headers.Authorization).toContain(`/${region}/ec2/aws4_request`)
  })

  test('sends nothing to a host that the metadata service has smuggled into the region', async () => {
    const { client, options } = onInstance({}, 'x.test/')
    expect((await failureOf(client.read(ADDRESS))).condition.code).toBe('cloud-unreachable')
    expect(options.origins()).toHaveLength(1)
  })

  test.each([
    [{ AWS_ENDPOINT_URL_EC2: 'ec2.test' }, 'AWS_ENDPOINT_URL_EC2 is not a valid endpoint'],
    [{ AWS_ENDPOINT_URL: 'https://user:made-up@ec2.test' }, 'AWS_ENDPOINT_URL is not a valid endpoint'],
    [{ AWS_SECRET_ACCESS_KEY: 'made-up' }, 'only one of the variables'],
  ])('refuses %j without repeating it', (environment, message) => {
    const open = () => onInstance(environment)
    expect(open).toThrow(expect.objectContaining({ code: 'usage', message: expect.stringContaining(message) }))
    expect(open).toThrow(expect.objectContaining({ oneLine: expect.not.stringContaining('made-up') }))
  })

  test('renews the keys of the role before their end, and uses them to the end without the metadata service', async () => {
    const { client, metadata, options } = onInstance()
    const issuedAfter = async (minutes: number) => {
      await options.clock.advance(minutes * MINUTE_MS)
      await client.read(ADDRESS)
      return metadata.issued
    }
    expect([await issuedAfter(0), await issuedAfter(55), await issuedAfter(2)]).toEqual([1, 1, 2])
    metadata.isAway = true
    expect(await issuedAfter(59)).toBe(2)
    expect((await failureOf(issuedAfter(2))).message).toContain('the metadata service at')
  })

  test.each([
    ['SignatureDoesNotMatch', 'cloud-credentials-unusable', 2],
    ['InvalidParameterValue', 'cloud-call-refused', 1],
  ])('keeps credentials out of the error %s, although the cloud quotes them', async (code, condition, issued) => {
    const { client, vpc, metadata } = onInstance()
    const quoted = 'made-up-id made-up-secret made-up/token+1 made-up%2Ftoken%2B1 \u001b[2J'
    vpc.refusals.set('DescribeInstances', ec2Refusal(code, quoted))
    const error = await failureOf(client.read(ADDRESS))
    expect([error.condition.code, error.cause, metadata.issued]).toEqual([condition, undefined, issued])
    expect(JSON.stringify([error.oneLine, error.stack, error.condition])).not.toMatch(/made-up|u001b/)
  })

  test('names an instance without a role, and an address that it does not have', async () => {
    const { client, metadata } = onInstance()
    metadata.role = ''
    expect((await failureOf(client.read(ADDRESS))).message).toContain('the instance has no IAM role')
    metadata.role = 'node'
    expect((await failureOf(client.read('192.0.2.77'))).condition.code).toBe('cloud-address-unknown')
  })

  test('takes neither routes to services nor propagated ones for those of nodes', async () => {
    const { client, vpc } = onInstance()
    const routes = [
      '<destinationPrefixListId>pl-1</destinationPrefixListId><gatewayId>vpce-1</gatewayId>',
      '<destinationCidrBlock>10.244.1.0/24</destinationCidrBlock><gatewayId>vgw-1</gatewayId><origin>EnableVgwRoutePropagation</origin>',
      '<destinationCidrBlock>10.244.2.0/24</destinationCidrBlock><natGatewayId>nat-1</natGatewayId><networkInterfaceId>eni-5</networkInterfaceId>',
    ].map((route) => `<item>${route}</item>`)
    const table = `<routeTableId>rtb-a</routeTableId><associationSet><item><main>true</main></item></associationSet><routeSet>${routes.join('')}</routeSet>`
    const body = `<DescribeRouteTablesResponse><routeTableSet><item>${table}</item></routeTableSet></DescribeRouteTablesResponse>`
    vpc.refusals.set('DescribeRouteTables', ok(body))
    expect((await client.read(ADDRESS)).tables[0]!.routes).toMatchObject([
      { target: 'vgw-1', isNodeRoute: false, yields: true },
      { target: 'nat-1', isNodeRoute: false, yields: false },
    ])
  })

  const tablesAnswer = (tables: readonly string[], more = '') => {
    const items = tables.map((table) => `<item>${table}</item>`).join('')
    return ok(
      `<DescribeRouteTablesResponse><routeTableSet>${items}</routeTableSet>${more}</DescribeRouteTablesResponse>`,
    )
  }
  const associated = (id: string, member: string, state: string) =>
    `<routeTableId>${id}</routeTableId><associationSet><item>${member}<associationState><state>${state}</state></associationState></item></associationSet>`
  const MAIN = associated('rtb-main', '<main>true</main>', 'associated')

  test.each([
    ['associated', 'rtb-b'],
    ['associating', 'rtb-b'],
    ['disassociating', 'rtb-main'],
    ['disassociated', 'rtb-main'],
    ['failed', 'rtb-main'],
  ])('with an association that is %s the node follows %s', async (state, table) => {
    const { client, vpc } = onInstance()
    const own = associated('rtb-b', '<subnetId>subnet-a</subnetId>', state)
    const earlierMain = associated('rtb-c', '<main>true</main>', 'disassociated')
    vpc.refusals.set('DescribeRouteTables', tablesAnswer([own, earlierMain, MAIN]))
    expect((await client.read(ADDRESS)).ownTable).toBe(table)
  })

  test('a filtered route serves neither a peer nor this node, and does not conflict', async () => {
    const vpc = new MemoryVpc()
    const routes = Object.entries({ '10.244.1.0/24': 'eni-1', '10.244.1.0/25': 'eni-9', '10.244.2.0/24': 'eni-2' }).map(
      ([destination, target]) =>
        `<item><destinationCidrBlock>${destination}</destinationCidrBlock><networkInterfaceId>${target}</networkInterfaceId><state>filtered</state></item>`,
    )
    vpc.refusals.set('DescribeRouteTables', tablesAnswer([`${MAIN}<routeSet>${routes.join('')}</routeSet>`]))
    const { backend, codes } = await vpc.start(1, [cloudLease(2)])
    expect(codes()).toEqual(['cloud-route-missing'])
    expect(backend.report().paths.get('10.244.2.0/24')?.kind).toBe('none')
  })

  test.each([
    [ec2Refusal('EC2ThrottledException', 'slow down', 502), 'cloud-throttled'],
    [ec2Refusal('RequestThrottled'), 'cloud-throttled'],
    [ec2Refusal('InternalError', 'failed', 500), 'cloud-unreachable'],
    [ec2Refusal('RequestTimeout'), 'cloud-unreachable'],
    [{ status: 503, body: '<html>' }, 'cloud-unreachable'],
  ])('gives no advice on firewalls for the answer %j', async (answer, code) => {
    const { client, vpc } = onInstance()
    vpc.refusals.set('DescribeInstances', answer)
    const error = await failureOf(client.read(ADDRESS))
    expect(error.condition.code).toBe(code)
    expect(error.oneLine).toContain('tries again')
    expect(error.oneLine).not.toContain('firewall')
  })

  test('ends a listing whose pages together pass the limit, and gives the next listing the whole limit', async () => {
    const { client, vpc } = onInstance()
    const padding = `<!--${'x'.repeat(INPUT_LIMITS.cloudResponse.most * 0.6)}-->`
    vpc.refusals.set('DescribeRouteTables', tablesAnswer([MAIN], `${padding}<nextToken>again</nextToken>`))
    const error = await failureOf(client.read(ADDRESS))
    expect(error.oneLine).toMatch(/more than 4 MiB.*delete unused routes/)
    expect(vpc.calls.filter((call) => call === 'DescribeRouteTables')).toHaveLength(2)
    vpc.refusals.set('DescribeRouteTables', tablesAnswer([MAIN], padding))
    expect((await client.read(ADDRESS)).ownTable).toBe('rtb-main')
  })

  test('expands no entity that an answer declares', async () => {
    const { client, vpc } = onInstance()
    const { body } = tablesAnswer([MAIN.replace('rtb-main', '&id;')])
    vpc.refusals.set('DescribeRouteTables', ok(`<!DOCTYPE a [<!ENTITY id "rtb-main">]>${body}`))
    expect((await failureOf(client.read(ADDRESS))).message).toContain('not an answer of EC2')
  })

  test('ends a listing that never ends', async () => {
    const { client, vpc } = onInstance()
    const page = '<DescribeRouteTablesResponse><nextToken>again</nextToken></DescribeRouteTablesResponse>'
    vpc.refusals.set('DescribeRouteTables', ok(page))
    expect((await failureOf(client.read(ADDRESS))).message).toContain('more than 200 pages')
  })
})

describe('Compute Engine', () => {
  const LINK = 'https://www.googleapis.com/compute/v1/'
  const INSTANCE = 'projects/own/zones/z/instances/node-1'
  const NETWORK = 'projects/own/global/networks/pods'
  const METADATA: Record<string, unknown> = {
    'project-id': 'own',
    zone: 'projects/1/zones/z',
    name: 'node-1',
    token: { access_token: 'made-up-token', expires_in: 3600 },
  }
  const refusal = (status: number, reason: string, message = 'refused') => ({
    status,
    body: JSON.stringify({ error: { message, errors: [{ reason }] } }),
  })

  /** `answers`: of the calls that write, and of those that read an operation, in order. */
  function onInstance({
    network = NETWORK,
    routes = [] as object[],
    answers = [] as CloudResponse[],
    nextPageToken = '',
  } = {}) {
    const options = scripted(({ url: { pathname }, method }) => {
      if (pathname.startsWith('/computeMetadata/')) return ok(METADATA[pathname.split('/').at(-1)!])
      if (method !== 'GET' || pathname.includes('/operations/'))
        return answers.length > 1 ? answers.shift()! : answers[0]!
      if (pathname.endsWith('/gone')) return refusal(404, 'notFound')
      if (pathname.endsWith('/routes')) return ok({ items: routes, nextPageToken })
      if (pathname.endsWith(network)) return ok({ autoCreateSubnetworks: true })
      const networkInterfaces = [{ network: LINK + network, networkIP: ADDRESS }]
      return ok({ selfLink: LINK + INSTANCE, networkInterfaces, tags: { items: ['node'] } })
    })
    const client = new GceClient(options)
    const create = async () => {
      const { ownTable, target } = await client.read(ADDRESS)
      await client.create(ownTable, SUBNET, target)
    }
    return { options, client, create, inserted: () => options.requests.find(({ method }) => method === 'POST')! }
  }
  const DONE = ok({ name: 'op', status: 'DONE' })
  const RUNNING = ok({ name: 'op', status: 'RUNNING' })

  test('has the default endpoints, and reads canIpForward and the mode of the network', async () => {
    const { client, options } = onInstance()
    const { blocker, reserved } = await client.read(ADDRESS)
    expect([blocker?.code, reserved]).toEqual(['cloud-ip-forward-off', parsePrefix('10.128.0.0/9')])
    expect(options.origins()).toEqual(['http://169.254.169.254', 'https://compute.googleapis.com'])
  })

  test.each([
    ['its own project', NETWORK, { nextHopInstance: LINK + INSTANCE }],
    ['a Shared VPC', 'projects/host/global/networks/shared', { nextHopIp: ADDRESS }],
  ])("writes flannel's route in %s", async (_, network, nextHop) => {
    const { create, inserted } = onInstance({ network, answers: [DONE] })
    await create()
    expect(inserted().url.pathname).toBe(`/compute/v1/${network.replace(/networks.*/, 'routes')}`)
    const route = { name: 'flannel-10-244-1-0-24', destRange: '10.244.1.0/24', network: LINK + network, priority: 1000 }
    expect(JSON.parse(inserted().body!)).toEqual({ ...route, ...nextHop })
  })

  test("takes only a route with flannel's name in its own network for that of a node", async () => {
    const route = { destRange: '10.244.1.0/24', network: LINK + NETWORK, nextHopInstance: LINK + INSTANCE }
    const name = 'flannel-10-244-1-0-24'
    const network = `${LINK}projects/own/global/networks/other`
    const routes = [
      { ...route, name, warnings: [{ code: 'NEXT_HOP_NOT_RUNNING' }] },
      { ...route, name: 'by-hand', priority: 2000 },
      { ...route, name, network },
      { ...route, name: 'elsewhere', network },
      { ...route, name: 'ipv6', destRange: '::/0' },
    ]
    expect((await onInstance({ routes }).client.read(ADDRESS)).tables[0]!.routes).toMatchObject([
      { isNodeRoute: true, isDead: true, isOrphaned: false, target: INSTANCE },
      { isNodeRoute: false, yields: true },
    ])
  })

  const NAME = 'flannel-10-244-1-0-24'
  const ROUTE = { name: NAME, destRange: '10.244.1.0/24', network: LINK + NETWORK, nextHopInstance: LINK + INSTANCE }

  test.each([
    [{}, { applies: true, isNodeRoute: true }],
    [{ tags: ['vpn'] }, { applies: false, isNodeRoute: false }],
    [{ tags: ['vpn', 'node'] }, { applies: true, isNodeRoute: false }],
    [{ routeStatus: 'INACTIVE' }, { applies: false }],
  ])('on an instance with the tag node, a route with %j is %j', async (members, wanted) => {
    const { client } = onInstance({ routes: [{ ...ROUTE, ...members }] })
    expect((await client.read(ADDRESS)).tables[0]!.routes).toMatchObject([wanted])
  })

  test('adds a suffix to a name that another network of the project uses, and removes only that route', async () => {
    const routes: object[] = [{ ...ROUTE, network: `${LINK}projects/own/global/networks/other` }]
    const { client, create, inserted, options } = onInstance({ routes, answers: [DONE] })
    await create()
    const written = JSON.parse(inserted().body!)
    // Later versions must recognise this name.
    expect(written.name).toBe(`${NAME}-b7d1ff42`)
    routes.push(written)
    const found = (await client.read(ADDRESS)).tables[0]!.routes
    expect(found).toMatchObject([{ isNodeRoute: true, name: written.name }])
    await client.remove(found[0]!)
    expect(options.requests.at(-1)!.url.pathname).toBe(`/compute/v1/projects/own/global/routes/${written.name}`)
    expect(client.removalCommand(found[0]!)).toContain(written.name)
  })

  test('ends a listing whose pages together pass the limit', async () => {
    const description = 'x'.repeat(INPUT_LIMITS.cloudResponse.most * 0.6)
    const { client } = onInstance({ routes: [{ ...ROUTE, description }], nextPageToken: 'again' })
    expect((await failureOf(client.read(ADDRESS))).message).toContain('more than 4 MiB')
  })

  test('finds the addresses of a next hop, and none of an instance that is gone', async () => {
    const { client } = onInstance()
    expect(await client.addressesOf(INSTANCE)).toEqual([ADDRESS])
    expect(await client.addressesOf('192.0.2.7')).toEqual(['192.0.2.7'])
    expect(await client.addressesOf(INSTANCE.replace('node-1', 'gone'))).toEqual([])
  })

  const quota = { errors: [{ code: 'QUOTA_EXCEEDED', message: "Quota 'ROUTES' exceeded. Limit: 100.0 globally." }] }
  const updatePolicy = "Required 'compute.networks.updatePolicy' permission for 'projects/own'"
  test.each([
    [[RUNNING, RUNNING, ok({ status: 'DONE', error: quota })], 'cloud-quota-reached', 'Limit: 100.0'],
    [[refusal(403, 'forbidden', updatePolicy)], 'cloud-permission-missing', 'compute.networks.updatePolicy'],
    [[RUNNING, refusal(403, 'forbidden')], 'cloud-permission-missing', 'compute.globalOperations.get'],
    [[refusal(403, 'insufficientPermissions')], 'cloud-credentials-unusable', 'compute-rw'],
    [[refusal(403, 'rateLimitExceeded')], 'cloud-throttled', 'throttles'],
    [[refusal(400, 'invalid', 'not for made-up-token')], 'cloud-call-refused', 'invalid: not for ‹masked›'],
    [[refusal(503, 'backendError')], 'cloud-unreachable', 'status page'],
    [[RUNNING], 'cloud-unreachable', 'not done after 120 s'],
  ])('makes a condition of %j', async (answers, code, text) => {
    const { create, options } = onInstance({ answers })
    const failure = failureOf(create())
    await options.clock.advance(3 * MINUTE_MS)
    expect(await failure).toMatchObject({ condition: { code }, oneLine: expect.stringContaining(text) })
  })
})
