// Flags, variables and files from which the Kubernetes store learns its server and its Node.
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { kubernetesOptions } from '../../../../src/config/kubernetes-options.ts'
import { runOptions } from '../../../../src/config/options.ts'
import { HttpConnection } from '../../../../src/store/kubernetes/connection.ts'
import { connectionError } from '../../../../src/store/kubernetes/failure.ts'
import { flagValues, refusalOf } from '../../../support/commands/operator-input.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { MemoryCluster } from '../../../support/kubernetes/memory-cluster.ts'

const optionsOf = (flags: Record<string, string>, environment = {}) =>
  kubernetesOptions(
    flagValues(Object.fromEntries(Object.entries(flags).map(([name, value]) => [name, [value]])), environment),
  )

function kubeconfigOf(content: string): string {
  const path = `${temporaryDirectory()}/kubeconfig`
  writeFileSync(path, content)
  return path
}

test.each([
  ['org.com', 'org.com/'],
  ['org.com/', 'org.com/'],
  ['org.com/prefix', 'org.com/prefix-'],
  ['org.com/prefix-', 'org.com/prefix-'],
])('the annotation prefix %s is %s', (given, prefix) => {
  expect(optionsOf({ 'kube-annotation-prefix': given }).annotationPrefix).toBe(prefix)
})

test.each<[Record<string, string>, RegExp]>([
  [{ 'kube-annotation-prefix': 'org' }, /not a prefix of annotations/],
  [{ 'kube-annotation-prefix': 'Org.com' }, /not a prefix of annotations/],
  [{ 'kube-annotation-prefix': 'org.com/a/b' }, /not a prefix of annotations/],
  [{ 'kube-api-url': '192.0.2.1:6443' }, /^--kube-api-url is not the URL of a server$/],
  [{ 'kube-api-url': 'https://user:secret@server' }, /^--kube-api-url is not the URL of a server$/],
  [{ 'kubeconfig-file': '/nowhere' }, /\/nowhere cannot be read/],
])('refuses %j', (flags, message) => {
  expect(refusalOf(() => new HttpConnection(optionsOf(flags))).message).toMatch(message)
})

test.each(['', 'clusters: []', 'users:\n- token: secret\n  : ['])(
  'refuses the kubeconfig %j without quoting it',
  (content) => {
    const { message } = refusalOf(() => new HttpConnection(optionsOf({ 'kubeconfig-file': kubeconfigOf(content) })))
    expect(message).toMatch(/cannot be read|has no server/)
    expect(message).not.toContain('secret')
  },
)

test('NODE_NAME precedes the pod, and without both the store does not open', () => {
  const pod = { POD_NAME: 'a', POD_NAMESPACE: 'b' }
  const nodes = [{ ...pod, NODE_NAME: 'n' }, pod, { POD_NAME: 'a' }].map(
    (environment) => optionsOf({}, environment).node,
  )
  expect(nodes).toEqual(['n', { name: 'a', namespace: 'b' }, null])
  expect(refusalOf(() => new MemoryCluster().open(null)).remedy).toContain('NODE_NAME')
})

test('--kube-subnet-mgr selects the store, unless --store contradicts it', () => {
  const { store, kubernetes } = runOptions(flagValues({}, { FLANNELD_KUBE_SUBNET_MGR: 'true' }))
  expect(store).toBe('kubernetes')
  expect(kubernetes).toEqual({
    annotationPrefix: 'flannel.alpha.coreos.com/',
    apiUrl: null,
    kubeconfigFile: null,
    netConfigPath: '/etc/kube-flannel/net-conf.json',
    node: null,
    setsNodeCondition: true,
  })
  expect(refusalOf(() => runOptions(flagValues({ 'kube-subnet-mgr': ['true'], store: ['etcd'] }))).message).toContain(
    'contradicts',
  )
})

test('--kube-api-url replaces the server of a kubeconfig, whose token is not sent without TLS', async () => {
  const server = createServer(({ url, headers }, response) => response.end(`${url} ${headers.authorization}`)).listen(
    0,
    '127.0.0.1',
  )
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const file = kubeconfigOf(`
    clusters: [{ name: a, cluster: { server: 'https://other' } }]
    users: [{ name: a, user: { token: secret } }]
    contexts: [{ name: a, context: { cluster: a, user: a } }]
    current-context: a`)
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/proxy/`
  const connection = new HttpConnection(optionsOf({ 'kubeconfig-file': file, 'kube-api-url': url }))
  const { body } = await connection.send({ path: '/api' }, new AbortController().signal)
  expect(await text(body)).toBe('/proxy/api undefined')
})

test.each(['CERT_NOT_YET_VALID', 'CERT_HAS_EXPIRED'])('%s points to the clock', (code) => {
  expect(connectionError('https://server', Object.assign(new Error(), { code })).remedy).toContain('clock')
})
