// What a server receives for each form of a kubeconfig. The store's connection and kubectl both run this suite.
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { stringify } from 'yaml'
import { type Certificates, type Chain, makeCertificates, makeChain } from '../support/etcd/certificates.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import type { ApiObject } from '../support/kubernetes/api-model.ts'
import { echoServer, httpProxy, socksProxy } from '../support/kubernetes/echo-server.ts'

/** Gets `/echo` with a kubeconfig, and with `server` if that is given; resolves with the body. */
export type KubeClient = (kubeconfig: string, server?: string) => Promise<string>

interface Form {
  readonly cluster?: ApiObject
  readonly user?: ApiObject
  /** Files beside the kubeconfig; all are executable. */
  readonly files?: Readonly<Record<string, string>>
  readonly server?: string
  /** Returns the content of the file for this YAML. */
  readonly saved?: (yaml: string) => string | Buffer
}

type Ask = (form: Form) => Promise<ApiObject>

const VARIABLES = ['HTTPS_PROXY', 'HTTP_PROXY', 'NO_PROXY', 'SSL_CERT_FILE', 'SSL_CERT_DIR', 'KUBERNETES_SERVICE_HOST']
const EXEC = { apiVersion: 'client.authentication.k8s.io/v1', command: './login', interactiveMode: 'Never' }
/** Not an address of loopback for the rules of proxies, although the kernel connects it to loopback. */
const PROXIED_HOST = '0.0.0.0'

let directory: string
let chain: Chain
let certificates: Certificates
let port: number

const base64Of = (path: string) => readFileSync(path).toString('base64')
const credentialOf = (status: ApiObject) =>
  JSON.stringify({ apiVersion: EXEC.apiVersion, kind: 'ExecCredential', status })

export function kubeconfigCompliance(client: KubeClient): void {
  beforeAll(() => {
    directory = mkdtempSync(`${tmpdir()}/flannelette-test-`)
    chain = makeChain(directory)
    certificates = makeCertificates(directory)
  })
  afterAll(() => rmSync(directory, { recursive: true }))
  beforeEach(async () => {
    for (const name of VARIABLES.flatMap((one) => [one, one.toLowerCase()])) vi.stubEnv(name, undefined)
    onTestFinished(() => void vi.unstubAllEnvs())
    port = await echoServer(chain.server)
  })
  const ask: Ask = async ({ cluster, user = { token: 'plain' }, files = {}, server, saved = String }) => {
    const folder = temporaryDirectory()
    const defaults = { server: `https://127.0.0.1:${port}`, 'certificate-authority': chain.server.ca }
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'a', cluster: { ...defaults, ...cluster } }],
      users: [
        { name: 'unused', user: { tokenFile: 'absent' } },
        { name: 'a', user },
      ],
      contexts: [{ name: 'a', context: { cluster: 'a', user: 'a' } }],
      'current-context': 'a',
    }
    for (const [name, text] of Object.entries(files)) writeFileSync(`${folder}/${name}`, text, { mode: 0o755 })
    writeFileSync(`${folder}/kubeconfig`, saved(stringify(config)))
    return JSON.parse(await client(`${folder}/kubeconfig`, server))
  }
  describe('credentials', () => credentialRules(ask))
  describe('credential plugins', () => pluginRules(ask))
  describe('trust', () => trustRules(ask))
  describe('proxies', () => proxyRules(ask))
  describe('the file and the server', () => fileRules(ask))
}

function credentialRules(ask: Ask): void {
  test.each<[string, ApiObject, string]>([
    ['a token file beside an old token', { token: 'old', tokenFile: 'token' }, 'Bearer new'],
    ['a token beside a missing token file', { token: 'old', tokenFile: 'absent' }, 'Bearer old'],
    ['a token beside an empty token file', { token: 'old', tokenFile: 'empty' }, 'Bearer old'],
    ['a name and a password', { username: 'a', password: 'b' }, 'Basic YTpi'],
    ['a token beside a credential plugin', { token: 'old', exec: EXEC }, 'Bearer old'],
  ])('%s', async (_, user, authorization) => {
    expect(await ask({ user, files: { token: ' new\r\n', empty: '' } })).toMatchObject({
      authorization: [authorization],
    })
  })

  test('a client certificate counts as files and as data', async () => {
    const { cert, key } = certificates.client
    const users = [
      { 'client-certificate': cert, 'client-key': key },
      { 'client-certificate-data': base64Of(cert), 'client-key-data': base64Of(key) },
    ]
    for (const user of users) expect(await ask({ user })).toMatchObject({ client: 'client', authorization: [] })
  })

  test('impersonation has a header for each value', async () => {
    const extra = { 'example.org/scope': ['a', 'b'] }
    const user = { token: 't', as: 'jörð', 'as-uid': '7', 'as-groups': ['dev', 'ops'], 'as-user-extra': extra }
    expect(await ask({ user })).toMatchObject({
      'impersonate-user': ['jörð'],
      'impersonate-uid': ['7'],
      'impersonate-group': ['dev', 'ops'],
      'impersonate-extra-example.org%2fscope': ['a', 'b'],
    })
  })

  test('an OIDC provider gives its valid token', async () => {
    const token = ['{}', '{"exp":4102444800}', 'x'].map((part) => Buffer.from(part).toString('base64url')).join('.')
    const config = { 'id-token': token, 'client-id': 'a', 'idp-issuer-url': `https://127.0.0.1:${port}` }
    expect(await ask({ user: { 'auth-provider': { name: 'oidc', config } } })).toMatchObject({
      authorization: [`Bearer ${token}`],
    })
  })

  test.each([
    [{ token: 't', 'as-groups': ['x'] }, /without impersonating|need "as"/],
    [{ tokenFile: 'absent' }, /\/absent/],
  ])('%j is refused', (user, why) => expect(ask({ user })).rejects.toThrow(why))
}

function pluginRules(ask: Ask): void {
  /** The token tells what the plugin was given. */
  async function givenTo(exec: ApiObject, cluster: ApiObject = {}) {
    const token = '$(printf "%s\\n" "$1" "$EXTRA" "$KUBERNETES_EXEC_INFO" | base64 -w0)'
    const login = `#!/bin/sh\ncat <<END\n${credentialOf({ token: 'TOKEN' }).replace('TOKEN', () => token)}\nEND\n`
    const { authorization } = await ask({ cluster, user: { exec: { ...EXEC, ...exec } }, files: { login } })
    const [argument, extra, info] = atob(authorization[0].replace('Bearer ', '')).split('\n')
    return { argument, extra, info: JSON.parse(info!) }
  }

  test('a plugin gets its arguments, its variables and KUBERNETES_EXEC_INFO', async () => {
    expect(await givenTo({ args: ['a b'], env: [{ name: 'EXTRA', value: 'c' }] })).toEqual({
      argument: 'a b',
      extra: 'c',
      info: { kind: 'ExecCredential', apiVersion: EXEC.apiVersion, spec: { interactive: false } },
    })
  })

  test('a plugin that asks for it gets the cluster', async () => {
    const extensions = [{ name: 'client.authentication.k8s.io/exec', extension: { audience: 7 } }]
    const { info } = await givenTo({ provideClusterInfo: true }, { 'tls-server-name': 'localhost', extensions })
    expect(info.spec.cluster).toEqual({
      server: `https://127.0.0.1:${port}`,
      'tls-server-name': 'localhost',
      'certificate-authority-data': base64Of(chain.server.ca),
      config: { audience: 7 },
    })
  })

  test('a plugin may issue a client certificate', async () => {
    const { cert, key } = certificates.client
    const issued = credentialOf({
      clientCertificateData: readFileSync(cert, 'utf8'),
      clientKeyData: readFileSync(key, 'utf8'),
    })
    const files = { login: '#!/bin/sh\ncat "$0.json"', 'login.json': issued }
    expect(await ask({ user: { exec: EXEC }, files })).toMatchObject({ client: 'client' })
  })

  test.each([
    [{}, /exit(ed with)? code 3/],
    [{ command: 'absent-plugin', installHint: 'ask for the package' }, /ask for the package/],
    [{ interactiveMode: 'Always' }, /terminal/],
  ])('a plugin with %j that cannot log in is reported', async (exec, why) => {
    const files = { login: '#!/bin/sh\nexit 3' }
    await expect(ask({ user: { exec: { ...EXEC, ...exec } }, files })).rejects.toThrow(why)
  })
}

function trustRules(ask: Ask): void {
  const WITHOUT_CA = { 'certificate-authority': undefined }

  test.each(['intermediate', 'leaf'] as const)('a CA file that holds only the %s is trusted', async (name) => {
    await ask({ cluster: { 'certificate-authority': chain[name] } })
    const cluster = { ...WITHOUT_CA, 'certificate-authority-data': base64Of(chain[name]) }
    expect(await ask({ cluster })).toMatchObject({ sni: null })
  })

  test('another intermediate of the same root is not trusted, nor is the system beside a CA file', async () => {
    vi.stubEnv('SSL_CERT_FILE', chain.server.ca)
    await expect(ask({ cluster: { 'certificate-authority': chain.sibling } })).rejects.toThrow(/certificate/)
  })

  test.each(['SSL_CERT_FILE', 'SSL_CERT_DIR'])('without a CA in the kubeconfig %s counts', async (variable) => {
    await expect(ask({ cluster: WITHOUT_CA })).rejects.toThrow(/certificate/)
    const folder = `${temporaryDirectory()}/certs`
    mkdirSync(folder)
    copyFileSync(chain.server.ca, `${folder}/ca.pem`)
    vi.stubEnv(variable, variable === 'SSL_CERT_DIR' ? folder : `${folder}/ca.pem`)
    expect(await ask({ cluster: WITHOUT_CA })).toMatchObject({ url: '/echo' })
  })

  test('tls-server-name is checked, and sent unless it is an address', async () => {
    const named = (name: string) => ask({ cluster: { 'tls-server-name': name } })
    expect([await named('localhost'), await named('::1')]).toMatchObject([{ sni: 'localhost' }, { sni: null }])
    for (const name of ['other', '127.0.0.2']) await expect(named(name)).rejects.toThrow(/certificate/)
  })

  test('insecure-skip-tls-verify may be a boolean of YAML 1.1', async () => {
    const cluster = { ...WITHOUT_CA, 'insecure-skip-tls-verify': true }
    expect(await ask({ cluster, saved: (yaml) => yaml.replace(': true', ': yes') })).toMatchObject({ url: '/echo' })
  })
}

function proxyRules(ask: Ask): void {
  const remote = () => ({ server: `https://${PROXIED_HOST}:${port}`, 'tls-server-name': 'localhost' })

  test.each([
    ['HTTPS_PROXY', 'http://', ''],
    ['https_proxy', '', ''],
    ['HTTPS_PROXY', 'http://a:b%40@', ' Basic YTpiQA=='],
    ['HTTPS_PROXY', 'https://', ''],
  ])('%s=%sADDRESS gets a tunnel, and no credentials of the cluster', async (variable, start, login) => {
    const { address, tunnels } = await httpProxy(start === 'https://' ? chain.server : null)
    vi.stubEnv(variable, start + address)
    expect(await ask({ cluster: remote() })).toMatchObject({
      authorization: ['Bearer plain'],
      host: [`${PROXIED_HOST}:${port}`],
    })
    expect(tunnels).toEqual([`${PROXIED_HOST}:${port}${login}`])
  })

  test.each([
    ['*', 0],
    [`example.org, ${PROXIED_HOST}`, 0],
    [`${PROXIED_HOST}/8`, 0],
    [`${PROXIED_HOST}:1`, 1],
    ['10.96.0.0/12', 1],
  ])('NO_PROXY=%s leaves %i tunnels', async (exceptions, count) => {
    const { address, tunnels } = await httpProxy()
    vi.stubEnv('HTTPS_PROXY', address)
    vi.stubEnv('NO_PROXY', exceptions)
    await ask({ cluster: remote() })
    expect(tunnels).toHaveLength(count)
  })

  test('loopback is reached directly, unless the kubeconfig has a proxy-url', async () => {
    const [ofVariable, ofFile] = await Promise.all([httpProxy(), httpProxy()])
    vi.stubEnv('HTTPS_PROXY', ofVariable.address)
    await ask({})
    await ask({ cluster: { 'proxy-url': `http://${ofFile.address}` } })
    expect([ofVariable.tunnels, ofFile.tunnels]).toEqual([[], [`127.0.0.1:${port}`]])
  })

  test('the certificate of the server is checked through a SOCKS5 proxy and through an HTTP proxy', async () => {
    const [socks, http] = await Promise.all([socksProxy(), httpProxy()])
    for (const url of [`socks5://${socks.address}`, `http://${http.address}`]) {
      const trusting = (ca: string) => ask({ cluster: { 'proxy-url': url, 'certificate-authority': ca } })
      await trusting(chain.intermediate)
      await expect(trusting(chain.sibling)).rejects.toThrow(/certificate/)
    }
    expect([socks.ports[0], http.tunnels[0]]).toEqual([port, `127.0.0.1:${port}`])
  })

  test('HTTP_PROXY gets the whole URL of a server without TLS', async () => {
    vi.stubEnv('HTTP_PROXY', (await httpProxy()).address)
    const server = `http://${PROXIED_HOST}:${port}`
    expect(await ask({ server })).toMatchObject({ url: `${server}/echo` })
  })
}

function fileRules(ask: Ask): void {
  test('host:port is a server without TLS, which gets no credentials', async () => {
    const server = `127.0.0.1:${await echoServer(null)}`
    for (const form of [{ server }, { cluster: { server } }, { server, saved: () => '' }]) {
      expect(await ask(form)).toMatchObject({ url: '/echo', authorization: [] })
    }
  })

  test('answers are compressed, unless disable-compression is set', async () => {
    const answers = [await ask({}), await ask({ cluster: { 'disable-compression': true } })]
    expect(answers).toMatchObject([{ isCompressed: true }, { isCompressed: false }])
  })

  test.each<[string, (yaml: string) => string | Buffer]>([
    ['a byte order mark and CRLF', (yaml) => `\ufeff${yaml.replaceAll('\n', '\r\n')}`],
    ['UTF-16', (yaml) => Buffer.from(`\ufeff${yaml}`, 'utf16le')],
    ['a key twice', (yaml) => `current-context: other\n${yaml}`],
    ['marks of documents', (yaml) => `---\n${yaml}---\n`],
    ['a merged anchor', (yaml) => `base: &base {token: plain}\n${yaml.replace('token: plain', '<<: *base')}`],
  ])('a file with %s is read', async (_, saved) => {
    expect(await ask({ saved })).toMatchObject({ authorization: ['Bearer plain'] })
  })
}
