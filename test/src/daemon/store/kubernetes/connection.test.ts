// Flags, variables and files from which the Kubernetes store learns its server and its Node.
import { once } from 'node:events'
import { truncateSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../../../../src/base/clock.ts'
import { kubernetesOptions } from '../../../../../src/config/kubernetes-options.ts'
import { runOptions } from '../../../../../src/config/options.ts'
import { HttpConnection } from '../../../../../src/daemon/store/kubernetes/connection.ts'
import { connectionError } from '../../../../../src/daemon/store/kubernetes/failure.ts'
import { readKubeconfig } from '../../../../../src/daemon/store/kubernetes/kubeconfig.ts'
import { proxyOf } from '../../../../../src/daemon/store/kubernetes/proxy-choice.ts'
import { flagValues, refusalOf } from '../../../../support/commands/operator-input.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { httpProxy } from '../../../../support/kubernetes/echo-server.ts'
import { MemoryCluster } from '../../../../support/kubernetes/memory-cluster.ts'

const optionsOf = (flags: Record<string, string>, environment = {}) =>
  kubernetesOptions(
    flagValues(Object.fromEntries(Object.entries(flags).map(([name, value]) => [name, [value]])), environment),
  )

const connect = (flags: Record<string, string>) => new HttpConnection(optionsOf(flags), systemClock())

function kubeconfigOf(content: string | Buffer): string {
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
  [{ 'kube-annotation-prefix': 'org' }, /not a valid annotation prefix/],
  [{ 'kube-annotation-prefix': 'Org.com' }, /not a valid annotation prefix/],
  [{ 'kube-annotation-prefix': 'org.com/a/b' }, /not a valid annotation prefix/],
  [{ 'kube-api-url': 'ftp://192.0.2.1:6443' }, /^--kube-api-url is not the URL of a server$/],
  [{ 'kube-api-url': 'https://user:secret@server' }, /^--kube-api-url is not the URL of a server$/],
  [{ 'kubeconfig-file': '/nowhere' }, /\/nowhere cannot be read/],
])('refuses %j', (flags, message) => {
  expect(refusalOf(() => connect(flags)).message).toMatch(message)
})

test.each(['', 'clusters: []', 'users:\n- token: secret\n  : ['])(
  'refuses the kubeconfig %j without quoting it',
  (content) => {
    const { message } = refusalOf(() => connect({ 'kubeconfig-file': kubeconfigOf(content) }))
    expect(message).toMatch(/cannot be read|has no server/)
    expect(message).not.toContain('secret')
  },
)

test.each([
  ['', 'is empty'],
  ['\ufeff\r\n# nothing yet\r\n', 'is empty'],
  ['clusters: null', 'has no current-context'],
  ['current-context: a', 'current-context "a" is not among its contexts'],
  ['current-context: a\ncontexts: a', '"contexts" is not a list'],
  ['secret', 'it is not a mapping'],
  ['users:\n\t- token: secret', 'it is not YAML at line 2, column 1 (tab as indent)'],
  ['clusters: []\rcurrent-context: a\r', 'current-context "a" is not among its contexts'],
  ['```yaml\r\ncurrent-context: a\r\n```\r\n', 'a code fence of Markdown at line 1'],
  ['user:\n  token: “secret”', 'a curly quote at line 2, column 10'],
  ['user:\n\u00a0\u00a0token: secret', 'a no-break space (U+00A0) at line 2, column 1'],
  ['user:\n  token:\u00a0secret', 'a no-break space (U+00A0) at line 2, column 3'],
  ['{"user": { // pasted\n"token": "secret"}}', 'a comment that does not begin with # at line 1, column 12'],
  ['current-context: *secret', 'it has an alias that cannot be resolved'],
])('names the fault of the kubeconfig %j', (content, fault) => {
  const { message } = refusalOf(() => connect({ 'kubeconfig-file': kubeconfigOf(content) }))
  expect([message.includes(fault), message.includes('secret')], message).toEqual([true, false])
})

test.each(['[', '- a\n'])('refuses a kubeconfig of a million times %j before it is parsed', (part) => {
  const { message } = refusalOf(() => readKubeconfig(kubeconfigOf(part.repeat(1_000_000))))
  expect(message).toContain('it has more than 200000 tokens, the limit for a kubeconfig')
})

test.each([
  [']', 190_000, 'it is not YAML at line 1, column 1'],
  ['[', 190_000, 'it is nested more than 100 levels deep'],
  ['- ', 90_000, 'it is nested more than 100 levels deep'],
  ['---\n', 90_000, 'it begins with 100 empty documents'],
])('refuses a kubeconfig of %j, %i times, without reading on', (part, times, fault) => {
  expect(refusalOf(() => readKubeconfig(kubeconfigOf(part.repeat(times)))).message).toContain(fault)
  expect(new Error('a later error keeps its stack').stack).toContain('connection.test.ts')
})

test('refuses a kubeconfig past its limit, also one without end', () => {
  const path = kubeconfigOf('')
  truncateSync(path, 700 * 2 ** 20)
  for (const one of [path, '/dev/zero']) expect(refusalOf(() => readKubeconfig(one)).message).toContain('has more than')
})

test.each([
  'current-context: a # mine\ncontexts:\n- name: a\r\n  context: {user: a}\nusers:\n- name: a\n  user:\n    password: a“b”\u00a0c',
  '{"current-context": "a",\n\t"contexts":[{"name":"a","context":{"user":"a"}},],"users":[{"name":"a","user":{"password":"a“b”\u00a0c"}}]}',
])('reads a kubeconfig with a comment or a trailing comma, and leaves its values as they are: %#', (content) => {
  expect(readKubeconfig(kubeconfigOf(content))).toMatchObject({ user: { password: 'a“b”\u00a0c' } })
})

test.each([
  ['https://api.example.org', 'example.org', true],
  ['https://example.org', 'EXAMPLE.org:443', true],
  ['https://example.org', '.example.org', false],
  ['https://api.example.org', '*.example.org', true],
  ['https://badexample.org', 'example.org', false],
  ['https://[fd00::1]:6443', 'fd00::/8', true],
  ['https://[fd00::1]:6443', '[fd00:0::1]:6443', true],
  ['https://[fd00::1]:6443', '0.0.0.0/0,fd00::2,fd00::/999,', false],
  ['https://[::1]', '', true],
])('%s with NO_PROXY=%s is reached directly: %s', (server, no_proxy, isDirect) => {
  expect(proxyOf({ server, proxyUrl: '' }, { HTTPS_PROXY: 'proxy:3128', no_proxy }) === null).toBe(isDirect)
})

test('a proxy that refuses is named without its password', async () => {
  const { address } = await httpProxy(null, 407)
  const file = kubeconfigOf(`
    clusters: [{ name: a, cluster: { server: 'https://127.0.0.1:${address.split(':')[1]}', proxy-url: 'http://a:secret@${address}' } }]
    contexts: [{ name: a, context: { cluster: a } }]
    current-context: a`)
  const sent = connect({ 'kubeconfig-file': file }).send({ path: '/api' }, new AbortController().signal)
  await expect(sent).rejects.toMatchObject({ message: `the proxy ${address} answers with HTTP status 407` })
})

test('NODE_NAME precedes the pod, and without both the store does not open', () => {
  const pod = { POD_NAME: 'a', POD_NAMESPACE: 'b' }
  const nodes = [{ ...pod, NODE_NAME: 'N' }, pod, { POD_NAME: 'a' }].map(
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
  const connection = connect({ 'kubeconfig-file': file, 'kube-api-url': url })
  const { body } = await connection.send({ path: '/api' }, new AbortController().signal)
  expect(await text(body)).toBe('/proxy/api undefined')
})

test.each(['CERT_NOT_YET_VALID', 'CERT_HAS_EXPIRED'])('%s points to the clock', (code) => {
  expect(connectionError('https://server', Object.assign(new Error(), { code })).remedy).toContain('clock')
})
