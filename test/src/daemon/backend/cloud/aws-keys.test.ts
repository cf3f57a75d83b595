// The keys of a container, from a server of the test on loopback, and the variables that have no effect.
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { expect, test } from 'vitest'
import { chooseKeySource } from '../../../../../src/daemon/backend/cloud/aws-keys.ts'
import type { CloudRequest } from '../../../../../src/daemon/backend/cloud/cloud-client.ts'
import { Ec2Client } from '../../../../../src/daemon/backend/cloud/ec2-client.ts'
import { Ec2Metadata } from '../../../../../src/daemon/backend/cloud/ec2-metadata.ts'
import { ignoredVariables } from '../../../../../src/daemon/backend/cloud/ignored-variables.ts'
import { isReady } from '../../../../../src/model/status/node-state.ts'
import { remedyMatching } from '../../../../support/commands/remedy-steps.ts'
import { ec2Refusal, MemoryVpc } from '../../../../support/host/memory-vpc.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../../../support/host/virtual-clock.ts'
import { listenOnLoopback } from '../../../../support/lab/loopback-cloud.ts'

const FULL_URI = 'AWS_CONTAINER_CREDENTIALS_FULL_URI'
const RELATIVE_URI = 'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI'
const TOKEN = 'AWS_CONTAINER_AUTHORIZATION_TOKEN'
const TOKEN_FILE = 'AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE'
const KEYS = JSON.stringify({ AccessKeyId: 'id-of-pod', SecretAccessKey: 'made-up-secret', Token: 'made-up-session' })

/** An agent on loopback, which also is the metadata endpoint, so that no default address is asked. */
async function withAgent(variables: Record<string, string>, status = 200) {
  const requests: string[] = []
  const server = createServer(({ url, headers }, response) => {
    requests.push(`${url} ${headers.authorization}`)
    response.writeHead(status).end(status === 200 ? KEYS : `refused ${headers.authorization}`)
  })
  const origin = `http://${await listenOnLoopback(server)}`
  const endpoints = { AWS_EC2_METADATA_SERVICE_ENDPOINT: origin, [FULL_URI]: `${origin}/v1/credentials?id=1` }
  const environment = { ...endpoints, ...variables }
  const options = { environment, clock: new VirtualClock(), signal: new AbortController().signal }
  return { requests, source: chooseKeySource(options, new Ec2Metadata(options)) }
}

/** A client whose transport is a function: it opens no socket. */
function inMemory(environment: Record<string, string>) {
  const vpc = new MemoryVpc()
  const requests: CloudRequest[] = []
  const send = async (request: CloudRequest) => {
    requests.push(request)
    return request.url.pathname === '/keys' ? { status: 200, body: KEYS } : vpc.sendOf(1)(request)
  }
  const client = new Ec2Client({ environment, clock: vpc.clock, signal: new AbortController().signal, send })
  return { vpc, client, requests }
}

test('the token file wins over the variable, and is read again for each request', async () => {
  const path = `${temporaryDirectory()}/token`
  const { source, requests } = await withAgent({ [TOKEN_FILE]: path, [TOKEN]: 'of-variable' })
  for (const token of ['first\n', 'second']) {
    writeFileSync(path, token)
    expect((await source.issue()).value).toMatchObject({ accessKeyId: 'id-of-pod', sessionToken: 'made-up-session' })
  }
  expect(requests).toEqual(['/v1/credentials?id=1 first', '/v1/credentials?id=1 second'])
})

test('keys in the environment win over the endpoint', async () => {
  const { source, requests } = await withAgent({ AWS_ACCESS_KEY_ID: 'id-of-user', AWS_SECRET_ACCESS_KEY: 'made-up' })
  expect((await source.issue()).value.accessKeyId).toBe('id-of-user')
  expect(requests).toEqual([])
})

test.each([
  [{ [TOKEN]: 'made-up' }, 403, 'gives no keys (HTTP status 403)'],
  [{ [TOKEN]: 'made-up\r\nHost: other' }, 200, 'is not one line of ASCII'],
  [{ [TOKEN_FILE]: '/nonexistent/token' }, 200, `the file of ${TOKEN_FILE} cannot be read`],
])(
  '%j with the status %i is named without the token, and the instance is not asked',
  async (variables, status, text) => {
    const { source, requests } = await withAgent(variables, status)
    const error = await source.issue().catch((failure) => failure)
    expect(error.condition.code).toBe('cloud-credentials-unusable')
    expect(error.oneLine).toContain(text)
    expect(error.oneLine).not.toContain('made-up')
    expect(requests.filter((request) => request.startsWith('/latest'))).toEqual([])
  },
)

test.each([
  [{ [RELATIVE_URI]: '/keys', [FULL_URI]: 'https://agent.test/keys' }, 'http://169.254.170.2/keys'],
  [{ [FULL_URI]: 'http://169.254.170.23/keys' }, 'http://169.254.170.23/keys'],
  [{ [FULL_URI]: 'http://[fd00:ec2::23]/keys' }, 'http://[fd00:ec2::23]/keys'],
  [{ [FULL_URI]: 'http://localhost:81/keys' }, 'http://localhost:81/keys'],
  [{ [FULL_URI]: 'https://agent.test/keys' }, 'https://agent.test/keys'],
])('with %j the calls are signed with the keys from %s', async (environment, url) => {
  const { client, requests } = inMemory(environment)
  await client.read('192.0.2.1')
  expect(requests.map((request) => request.url.href)).toContain(url)
  expect(requests.at(-1)!.headers.Authorization).toContain('Credential=id-of-pod/')
})

test.each([
  [FULL_URI, 'http://agent.test/made-up'],
  [FULL_URI, 'http://192.0.2.1/made-up'],
  [FULL_URI, 'http://127.0.0.1.agent.test/made-up'],
  [FULL_URI, 'https://user:made-up@agent.test/'],
  [FULL_URI, 'file:///made-up'],
  [FULL_URI, 'made-up'],
  [RELATIVE_URI, '@agent.test/made-up'],
])('%s=%s is refused by name', (name, value) => {
  const open = () => inMemory({ [name]: value })
  expect(open).toThrow(expect.objectContaining({ code: 'usage', message: expect.stringContaining(name) }))
  expect(open).toThrow(expect.objectContaining({ oneLine: expect.not.stringContaining('made-up') }))
})

test("a missing permission is asked for the container's role", async () => {
  const { client, vpc } = inMemory({ [FULL_URI]: 'https://agent.test/keys' })
  vpc.refusals.set('DescribeInstances', ec2Refusal('UnauthorizedOperation', 'no', 403))
  await expect(client.read('192.0.2.1')).rejects.toMatchObject({
    remedy: remedyMatching("ec2:DescribeInstances to the container's role"),
  })
})

test.each(['AWS_WEB_IDENTITY_TOKEN_FILE', 'AWS_PROFILE'])('%s is named, and the node still works', async (name) => {
  const vpc = new MemoryVpc()
  const { backend, log } = await vpc.start(1, [], { variables: { [name]: 'set' } })
  await vpc.clock.advance(180_000)
  const { conditions } = backend.report()
  expect(conditions).toMatchObject([{ code: 'cloud-variable-ignored', subject: name }])
  expect(isReady(conditions)).toBe(true)
  expect(log.messages('cloud-variable-ignored')).toEqual([expect.stringContaining(`${name} has no effect`)])
})

test('only the variables of the cloud in use are named, and none that is empty or false', () => {
  const environment = { GOOGLE_APPLICATION_CREDENTIALS: '/key.json', AWS_PROFILE: '', AWS_USE_FIPS_ENDPOINT: 'false' }
  expect(ignoredVariables('gce', environment)).toMatchObject([{ subject: 'GOOGLE_APPLICATION_CREDENTIALS' }])
  expect(ignoredVariables('aws-vpc', environment)).toEqual([])
})
