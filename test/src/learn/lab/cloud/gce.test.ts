// The stand-in for GCE refuses what Compute Engine and its metadata server refuse, and writes through operations.
import { randomUUID } from 'node:crypto'
import { expect, test } from 'vitest'
import { loopbackCloud } from '../../../../support/lab/loopback-cloud.ts'

const ROUTE = {
  name: 'flannel-10-244-1-0-24',
  network: 'global/networks/lab',
  destRange: '10.244.1.0/24',
  nextHopInstance: 'projects/flannelette-lab/zones/lab-local1-a/instances/host1',
}

async function signedIn() {
  const cloud = await loopbackCloud('gce')
  const url = `http://${cloud.metadata}/computeMetadata/v1/instance/service-accounts/default/token`
  const { access_token } = JSON.parse(await (await fetch(url, { headers: { 'metadata-flavor': 'Google' } })).text())
  const call = async (method: string, path: string, body?: object, token = access_token) => {
    const init = { method, headers: { authorization: `Bearer ${token}` }, body: body ? JSON.stringify(body) : null }
    const response = await fetch(`http://${cloud.api}/compute/v1/projects/flannelette-lab/${path}`, init)
    return JSON.parse(await response.text())
  }
  return { cloud, call }
}

test('metadata needs its header, and the API a token', async () => {
  const { cloud, call } = await signedIn()
  expect((await fetch(`http://${cloud.metadata}/computeMetadata/v1/instance/name`)).status).toBe(403)
  expect((await call('GET', 'global/routes', undefined, 'wrong')).error.code).toBe(401)
})

test('a write is answered before it is done, and is done once for one requestId', async () => {
  const { cloud, call } = await signedIn()
  const path = `global/routes?requestId=${randomUUID()}`
  const { name, status } = await call('POST', path, ROUTE)
  expect(status).toBe('RUNNING')
  expect(await call('POST', path, ROUTE)).toMatchObject({ name, status: 'DONE' })
  expect((await call('POST', 'global/routes', ROUTE)).error.code).toBe(409)
  expect(cloud.vpc.routes.map(({ target }) => target)).toEqual(['gateway', 'host1'])
})

test('a reached quota shows in the operation only', async () => {
  const { cloud, call } = await signedIn()
  cloud.faults = [{ kind: 'quota' }]
  const { name, error } = await call('POST', 'global/routes', ROUTE)
  expect(error).toBeUndefined()
  expect((await call('GET', `global/operations/${name}`)).error.errors).toMatchObject([{ code: 'QUOTA_EXCEEDED' }])
})

test.each([
  { name: 'Flannel' },
  { network: 'global/networks/other' },
  { destRange: '10.244.1.7/24' },
  { nextHopInstance: 'zones/lab-local1-b/instances/host1' },
  { priority: 65_536 },
])('a route with %o is refused', async (change) => {
  const { call } = await signedIn()
  const { error } = await call('POST', 'global/routes', { ...ROUTE, ...change })
  expect(error).toMatchObject({ code: 400, message: expect.stringContaining(Object.keys(change)[0]!) })
})

test('a listing has a page break, and a route that is added meanwhile repeats no other', async () => {
  const { call } = await signedIn()
  await call('POST', 'global/routes', ROUTE)
  const first = await call('GET', 'global/routes')
  await call('POST', 'global/routes', { ...ROUTE, name: 'a-first-name' })
  const second = await call('GET', `global/routes?pageToken=${first.nextPageToken}`)
  expect([first.items, second.items]).toMatchObject([[{ name: 'default-route' }], [{ name: ROUTE.name }]])
  expect(second.nextPageToken).toBeUndefined()
})
