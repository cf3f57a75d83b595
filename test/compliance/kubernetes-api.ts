// What the Kubernetes store relies on in an API server, and the store over HTTPS. The model and kube-apiserver both run this
// suite.
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { text } from 'node:stream/consumers'
import { describe, expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../src/base/clock.ts'
import { silentLog } from '../../src/base/log.ts'
import { kubernetesOptions } from '../../src/config/kubernetes-options.ts'
import { openKubernetesStore } from '../../src/daemon/store/kubernetes/kubernetes-store.ts'
import { flagValues } from '../support/commands/operator-input.ts'
import { A, collectNews, MAC, request, subnetsOf } from '../support/etcd/store-harness.ts'
import { type ApiObject, DAEMON_TOKEN } from '../support/kubernetes/api-model.ts'
import type { ApiServer } from '../support/kubernetes/api-server.ts'
import { flannelNode, nodeObject, shippedRules, vxlanAnnotations } from '../support/kubernetes/objects.ts'

type Server = () => ApiServer

export function kubernetesContract(server: Server): void {
  describe('writes', () => writeRules(server))
  describe('listings and watches', () => watchRules(server))
  describe('the store', () => storeRules(server))
  describe('the access of the store', () => accessRules(server))
}

function writeRules(server: Server): void {
  const patchStatus = (body: ApiObject, contentType = 'application/strategic-merge-patch+json') =>
    server().call('PATCH', 'nodes/node1/status', body, { contentType })

  test('a patch of the status changes annotations, deletes those that are null, and leaves the spec', async () => {
    await server().create(nodeObject('node1', ['10.244.1.0/24'], { a: '1', b: '2' }))
    const node = await patchStatus({ metadata: { annotations: { b: null, c: '' } }, spec: { unschedulable: true } })
    expect([node.metadata.annotations, node.spec.unschedulable]).toEqual([{ a: '1', c: '' }, undefined])
  })

  test('a strategic merge patch keeps other conditions, and a merge patch replaces them', async () => {
    await server().create(flannelNode(1))
    const withCondition = (type: string) => ({ status: { conditions: [{ type, status: 'True' }] } })
    const typesOf = ({ status }: ApiObject) => status.conditions.map(({ type }: ApiObject) => type).sort()
    await patchStatus(withCondition('A'))
    expect(typesOf(await patchStatus(withCondition('B')))).toEqual(['A', 'B'])
    expect(typesOf(await patchStatus(withCondition('C'), 'application/merge-patch+json'))).toEqual(['C'])
  })

  test('a patch with an older resourceVersion is a conflict, and one of a missing Node is not found', async () => {
    expect(await patchStatus({})).toMatchObject({ kind: 'Status', code: 404 })
    const { resourceVersion } = (await server().call('POST', 'nodes', flannelNode(1))).metadata
    const next = await patchStatus({ metadata: { resourceVersion, annotations: { a: '1' } } })
    expect(Number(next.metadata.resourceVersion)).toBeGreaterThan(Number(resourceVersion))
    expect(await patchStatus({ metadata: { resourceVersion, annotations: { a: '2' } } })).toMatchObject({
      kind: 'Status',
      code: 409,
    })
  })
}

function watchRules(server: Server): void {
  const version = async () => (await server().call('GET', 'nodes')).metadata.resourceVersion as string
  const events = async (query: string, meanwhile?: () => Promise<void>) => {
    const response = await server().open('GET', `nodes?watch=true&${query}`)
    await meanwhile?.()
    const lines = (await text(response)).split('\n').filter(Boolean)
    return { status: response.statusCode, events: lines.map((line) => JSON.parse(line) as ApiObject) }
  }

  test('all pages of a listing show the same moment', async () => {
    await server().create(...[1, 2, 3].map(flannelNode))
    const first = await server().call('GET', 'nodes?limit=2')
    await server().call('DELETE', 'nodes/node3')
    const second = await server().call('GET', `nodes?limit=2&continue=${first.metadata.continue}`)
    expect(second).toMatchObject({
      metadata: { resourceVersion: first.metadata.resourceVersion },
      items: [{ metadata: { name: 'node3' } }],
    })
    expect(second.metadata.continue).toBeUndefined()
  })

  test('a listing at resourceVersion 0 ignores the limit', async () => {
    await server().create(...[1, 2, 3].map(flannelNode))
    await expect.poll(async () => (await server().call('GET', 'nodes?limit=2&resourceVersion=0')).items).toHaveLength(3)
  })

  test('a watch has the events of the selected Node after its resourceVersion, and ends after its timeout', async () => {
    await server().create(flannelNode(1))
    const from = await version()
    await server().create(flannelNode(2))
    await server().annotate('node1', { a: '1' })
    await server().call('DELETE', 'nodes/node1')
    const found = await events(`resourceVersion=${from}&timeoutSeconds=1&fieldSelector=metadata.name=node1`)
    expect(found.events.map(({ type, object }) => `${type} ${object.metadata.name}`)).toEqual([
      'MODIFIED node1',
      'DELETED node1',
    ])
  })

  test('a bookmark has a resourceVersion and no name', async () => {
    const from = await version()
    const query = `resourceVersion=${from}&timeoutSeconds=4&allowWatchBookmarks=true&fieldSelector=metadata.name=node1`
    const found = await events(query, () => server().create(flannelNode(2)))
    const { type, object } = found.events.at(-1)!
    expect([type, object.metadata.name, Number(object.metadata.resourceVersion) > Number(from)]).toEqual([
      'BOOKMARK',
      undefined,
      true,
    ])
  })

  test('after a restart, a watch from an old resourceVersion gets 410 as an event and ends normally', async () => {
    const from = await version()
    await server().create(flannelNode(1), flannelNode(2))
    await server().stop()
    await server().start()
    expect(await events(`resourceVersion=${from}`)).toMatchObject({
      status: 200,
      events: [{ type: 'ERROR', object: { kind: 'Status', code: 410 } }],
    })
  })
}

function openStore(kubeconfig: string, environment: Record<string, string> = { NODE_NAME: 'node1' }) {
  const options = kubernetesOptions(flagValues({ 'kubeconfig-file': [kubeconfig] }, environment))
  const store = openKubernetesStore(options, { clock: systemClock(), log: silentLog, random: Math.random })
  onTestFinished(() => store.close())
  return store
}

function storeRules(server: Server): void {
  test('annotates a Node without annotations, sets its condition, and takes the annotations back', async () => {
    await server().create(nodeObject('node1', ['10.244.0.0/24']))
    const store = openStore(server().kubeconfig())
    const lease = await store.acquire(request(A))
    expect(await server().annotationsOf('node1')).toEqual(vxlanAnnotations(A, MAC))
    expect(await store.read(lease)).toEqual(lease)
    await store.publishReady()
    expect((await server().call('GET', 'nodes/node1')).status.conditions).toMatchObject([
      {
        type: 'NetworkUnavailable',
        status: 'False',
        reason: 'FlannelIsUp',
        message: 'Flannel is running on this node',
      },
    ])
    await store.release(lease)
    expect(await server().annotationsOf('node1')).toEqual({})
  })

  test('says why the node does not forward, and takes it back', async () => {
    const conditions = async () => (await server().call('GET', 'nodes/node1')).status.conditions
    await server().create(flannelNode(1))
    const store = openStore(server().kubeconfig())
    for (const message of ['the device is gone', 'the address is gone']) {
      await store.publishUnavailable?.(message)
      expect(await conditions()).toMatchObject([{ status: 'True', reason: 'FlannelIsDown', message }])
    }
    await store.publishReady()
    expect(await conditions()).toMatchObject([{ type: 'NetworkUnavailable', status: 'False', reason: 'FlannelIsUp' }])
  })

  test('follows Nodes that join and leave', async () => {
    await server().create(flannelNode(2))
    const { news, stop } = collectNews(openStore(server().kubeconfig()))
    await expect.poll(() => subnetsOf(news.at(-1))).toEqual(['10.244.2.0/24'])
    await server().create(flannelNode(3))
    await server().call('DELETE', 'nodes/node2')
    await expect.poll(() => subnetsOf(news.at(-1))).toEqual(['10.244.3.0/24'])
    await stop()
  })

  test('reads a listing that is large enough for gzip, with the addresses of the Nodes', async () => {
    const padded = (node: ApiObject) => ({
      ...node,
      metadata: { ...node.metadata, annotations: { ...node.metadata.annotations, padding: 'x'.repeat(100_000) } },
      status: { addresses: [{ type: 'InternalIP', address: '198.51.100.7' }] },
    })
    await server().create(...[2, 3].map(flannelNode).map(padded))
    await expect.poll(async () => (await server().call('GET', 'nodes?resourceVersion=0')).items).toHaveLength(2)
    const { news, stop } = collectNews(openStore(server().kubeconfig()))
    await expect.poll(() => news[0]).toMatchObject({ leases: Array(2).fill({ nodeAddresses: [0xc6336407] }) })
    await stop()
  })

  test('finds its Node by its pod, which takes the verb get on pods', async () => {
    await server().create(flannelNode(7))
    const pod = { metadata: { name: 'daemon' }, spec: { nodeName: 'node7', containers: [{ name: 'a', image: 'a' }] } }
    await server().call('POST', 'namespaces/default/pods', pod)
    const store = openStore(server().kubeconfig(), { POD_NAME: 'daemon', POD_NAMESPACE: 'default' })
    await expect(store.readAssignment!()).rejects.toMatchObject({ remedy: expect.stringContaining('get on pods') })
    await server().setRules([...shippedRules(), { resources: ['pods'], verbs: ['get'] }])
    expect(await store.readAssignment!()).toMatchObject({ nodeName: 'node7' })
  })
}

function accessRules(server: Server): void {
  const verbs = shippedRules().flatMap(({ resources, verbs }) => verbs.map((verb) => [verb, resources[0]!] as const))

  test.each(verbs)('needs %s on %s, and names both when it is refused', async (verb, resource) => {
    await server().create(nodeObject('node1', ['10.244.1.0/24']))
    await server().setRules(shippedRules(verb))
    const store = openStore(server().kubeconfig())
    const use = async () => {
      await store.acquire(request(A))
      for await (const news of store.watch(AbortSignal.timeout(10_000)))
        if (news.type === 'disconnected') throw news.error
    }
    await expect(use()).rejects.toMatchObject({
      code: 'store-refused',
      retryable: true,
      message: expect.stringMatching(`refuses to ${verb} ${resource} \\(403: .*User "daemon"`),
      remedy: expect.stringContaining(`the verb ${verb} on ${resource} `),
    })
  })

  test('reads its credentials again after they were rejected', async () => {
    await server().create(flannelNode(1))
    const path = server().kubeconfig(undefined, 'expired')
    const store = openStore(path)
    await expect(store.readAssignment!()).rejects.toMatchObject({
      code: 'store-refused',
      remedy: expect.stringContaining('token'),
    })
    writeFileSync(path, readFileSync(path, 'utf8').replace('expired', DAEMON_TOKEN))
    expect(await store.readAssignment!()).toMatchObject({ nodeName: 'node1' })
  })

  test.each([{ tokenFile: 'token' }, { exec: { apiVersion: 'client.authentication.k8s.io/v1', command: './login' } }])(
    'takes the credentials %j, relative to the kubeconfig',
    async (user) => {
      await server().create(flannelNode(1))
      const path = server().kubeconfig()
      writeFileSync(path, readFileSync(path, 'utf8').replace(`{"token":"${DAEMON_TOKEN}"}`, JSON.stringify(user)))
      writeFileSync(`${dirname(path)}/token`, `${DAEMON_TOKEN}\n`)
      writeFileSync(`${dirname(path)}/login`, `#!/bin/sh\necho '{"status":{"token":"${DAEMON_TOKEN}"}}'`, {
        mode: 0o755,
      })
      expect(await openStore(path).readAssignment!()).toMatchObject({ nodeName: 'node1' })
    },
  )

  test('does not trust a certificate of another CA', async () => {
    const path = server().kubeconfig()
    writeFileSync(path, readFileSync(path, 'utf8').replace('ca.pem', 'other.pem'))
    await expect(openStore(path).readAssignment!()).rejects.toMatchObject({
      remedy: expect.stringContaining('the CA that signed'),
    })
  })
}
