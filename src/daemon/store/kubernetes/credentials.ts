// The headers and TLS options of a request, with the precedence of client-go. Files are read for each request, because the
// kubelet and other programs replace tokens and certificates while the daemon runs.
import type { ConnectionOptions } from 'node:tls'
import type { Clock } from '../../../base/clock.ts'
import type { InputKind } from '../../../base/input-limits.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import { fileProblem, readRegularFile } from '../../../base/own-file.ts'
import { tlsTrust } from '../tls-trust.ts'
import { CredentialPlugin } from './credential-plugin.ts'
import { AccessError } from './failure.ts'
import type { KubeContext, PemSource } from './kubeconfig.ts'

export class Credentials {
  readonly #context: KubeContext
  /** `null` also where the kubeconfig has other credentials: kubectl then does not run the plugin. */
  readonly #plugin: CredentialPlugin | null
  readonly #trust = memoizeLast((caText: string | null) => {
    const { server, tlsServerName } = this.#context.cluster
    return tlsTrust(tlsServerName || new URL(server).hostname, caText)
  })
  /** The last token of the token file; before that, the one in the kubeconfig. */
  #token: string
  #provider: Promise<() => Promise<string | null>> | null = null

  constructor(context: KubeContext, clock: Clock) {
    const { exec, token, tokenFile, username, certificate } = context.user
    const hasOthers = token + tokenFile + username !== '' || certificate !== null
    this.#context = context
    this.#plugin = exec === null || hasOthers ? null : new CredentialPlugin(exec, context.cluster, clock)
    this.#token = token
  }

  /** @throws AccessError */
  async get(): Promise<{ authorization: string | null; tls: ConnectionOptions }> {
    const { cluster, user } = this.#context
    const caText = cluster.skipsVerification ? null : readPem(cluster.ca)
    const trust = this.#trust(caText)
    if (caText !== null && trust.ca?.length === 0) {
      const source = cluster.ca !== null && 'path' in cluster.ca ? cluster.ca.path : 'certificate-authority-data'
      throw new AccessError(`${source} holds no certificate`, "Provide the cluster's CA certificate in PEM format.")
    }
    const issued = await this.#plugin?.get(caText)
    const cert = issued?.certificate ?? readPem(user.certificate)
    const key = issued?.key ?? readPem(user.key)
    if (cert !== null && key === null)
      throw new AccessError('the client certificate has no key', 'Set client-key in the kubeconfig.')
    return {
      authorization: issued?.token ? `Bearer ${issued.token}` : await this.#authorization(),
      tls: {
        ...trust,
        ...(cluster.skipsVerification ? { rejectUnauthorized: false } : {}),
        ...(cert === null || key === null ? {} : { cert, key }),
      },
    }
  }

  /** Ends a credential plugin that still runs. */
  close(): void {
    this.#plugin?.close()
  }

  async #authorization(): Promise<string | null> {
    const { tokenFile, username, password, authProvider } = this.#context.user
    if (tokenFile !== '') this.#readToken(tokenFile)
    if (this.#token !== '') return `Bearer ${this.#token}`
    if (username !== '') return `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`
    if (authProvider === null) return null
    this.#provider ??= import('./client-library.ts').then((library) => library.providerAuthorization(authProvider))
    return (await this.#provider)()
  }

  /** The previous token serves while the file is missing or empty. */
  #readToken(path: string): void {
    try {
      const token = readCredentialFile(path, 'secret').trim()
      if (!/^[ -~]+$/.test(token)) {
        const why = `the token file ${path} ${token === '' ? 'is empty' : 'is not one line of ASCII'}`
        throw new AccessError(why, 'Put only the token into the file.')
      }
      this.#token = token
    } catch (error) {
      if (this.#token === '') throw error
    }
  }
}

function readPem(source: PemSource): string | null {
  if (source === null) return null
  return 'text' in source ? source.text : readCredentialFile(source.path, 'certificate')
}

function readCredentialFile(path: string, kind: InputKind): string {
  try {
    return readRegularFile(path, kind)
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT'
    const why = isMissing
      ? `a file of the credentials is missing: ${path}`
      : `${path} cannot be read: ${fileProblem(error)}`
    throw new AccessError(why, 'Check the file paths in the kubeconfig.')
  }
}
