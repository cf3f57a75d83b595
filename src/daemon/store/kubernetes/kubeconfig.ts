// Reads the cluster and the user of the current context from a kubeconfig, with the keys and the rules of kubectl.
import { dirname, resolve } from 'node:path'
import { usageError } from '../../../base/errors.ts'
import { InputTooLargeError } from '../../../base/input-limits.ts'
import { sanitize } from '../../../base/text.ts'
import { decodeText, NotTextError, readTextFile } from '../../../base/text-input.ts'
import { parseYaml } from './kubeconfig-yaml.ts'

/** PEM text inside the kubeconfig, or the path of a file that is read for each request; `null` without either. */
export type PemSource = { readonly text: string } | { readonly path: string } | null

/** A text that the kubeconfig does not set is empty, in all of these types. */
export interface KubeCluster {
  readonly server: string
  readonly ca: PemSource
  readonly tlsServerName: string
  readonly skipsVerification: boolean
  readonly proxyUrl: string
  readonly disablesCompression: boolean
  /** The extension of the cluster that is meant for a credential plugin. */
  readonly pluginConfig: unknown
}

export interface KubeUser {
  readonly token: string
  readonly tokenFile: string
  readonly username: string
  readonly password: string
  readonly certificate: PemSource
  readonly key: PemSource
  /** The headers for `as`, `as-uid`, `as-groups` and `as-user-extra`. */
  readonly impersonation: Readonly<Record<string, readonly string[]>>
  readonly exec: ExecConfig | null
  readonly authProvider: { readonly name: string; readonly config: Record<string, string> } | null
}

export interface ExecConfig {
  readonly command: string
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly apiVersion: string
  readonly installHint: string
  readonly providesClusterInfo: boolean
}

export interface KubeContext {
  readonly cluster: KubeCluster
  readonly user: KubeUser
}

const EXEC_EXTENSION = 'client.authentication.k8s.io/exec'
const KUBECTL_REMEDY = 'Use a kubeconfig that works with kubectl.'

export function emptyContext(): KubeContext {
  const nothing = new Section(null, '', '')
  return { cluster: clusterOf(nothing), user: userOf(nothing) }
}

/** Returns the current context; without one, the reason as a clause. @throws FlanneletteError `usage` */
export function readKubeconfig(path: string): KubeContext | string {
  try {
    const content = parseYaml(readTextFile(path, 'kubeconfig'))
    return content === null ? 'is empty' : currentContext(new Section(content, '', dirname(path)))
  } catch (error) {
    const isExplained = error instanceof InputTooLargeError || error instanceof NotTextError
    const why = isExplained ? error.why : sanitize((error as Error).message, 200)
    throw usageError(`--kubeconfig-file ${path} cannot be read: ${why}`, isExplained ? error.remedy : KUBECTL_REMEDY)
  }
}

function currentContext(file: Section): KubeContext | string {
  const name = file.text('current-context').trim()
  if (name === '') return 'has no current-context'
  const context = file.named('contexts', 'context', name)
  if (context === null) throw new Error(`its current-context "${name}" is not among its contexts`)
  const part = (list: string, key: string) =>
    file.named(list, key, context.text(key).trim()) ?? new Section(null, '', '')
  return { cluster: clusterOf(part('clusters', 'cluster')), user: userOf(part('users', 'user')) }
}

function clusterOf(cluster: Section): KubeCluster {
  return {
    server: cluster.text('server').trim(),
    ca: cluster.pem('certificate-authority'),
    tlsServerName: cluster.text('tls-server-name'),
    skipsVerification: cluster.flag('insecure-skip-tls-verify'),
    proxyUrl: cluster.text('proxy-url'),
    disablesCompression: cluster.flag('disable-compression'),
    pluginConfig: cluster.sections('extensions').find((item) => item.text('name') === EXEC_EXTENSION)?.members
      .extension,
  }
}

function userOf(user: Section): KubeUser {
  const provider = user.section('auth-provider')
  const settings = provider.section('config')
  const config = Object.fromEntries(Object.keys(settings.members).map((key) => [key, settings.text(key)]))
  return {
    token: user.text('token').trim(),
    tokenFile: user.path('tokenFile'),
    username: user.text('username'),
    password: user.text('password'),
    certificate: user.pem('client-certificate'),
    key: user.pem('client-key'),
    impersonation: impersonationOf(user),
    exec: user.members.exec ? execOf(user.section('exec')) : null,
    authProvider: provider.text('name') === '' ? null : { name: provider.text('name'), config },
  }
}

function impersonationOf(user: Section): KubeUser['impersonation'] {
  const extra = user.section('as-user-extra')
  const headerName = (key: string) => encodeURIComponent(key).replaceAll('(', '%28').replaceAll(')', '%29')
  const headers = Object.entries({
    'impersonate-user': [user.text('as')].filter(Boolean),
    'impersonate-uid': [user.text('as-uid')].filter(Boolean),
    'impersonate-group': user.texts('as-groups'),
    ...Object.fromEntries(
      Object.keys(extra.members).map((key) => [`impersonate-extra-${headerName(key)}`, extra.texts(key)]),
    ),
  }).filter(([, values]) => values.length > 0)
  if (headers.length > 0 && user.text('as') === '') throw new Error('as-uid, as-groups and as-user-extra need "as"')
  return Object.fromEntries(headers)
}

function execOf(exec: Section): ExecConfig {
  const command = exec.text('command')
  if (command === '') throw new Error('"exec" has no command')
  if (exec.text('interactiveMode') === 'Always') {
    throw new Error('"exec" needs a terminal (interactiveMode: Always), which a daemon lacks')
  }
  return {
    command: command.includes('/') ? exec.path('command') : command,
    args: exec.texts('args'),
    env: Object.fromEntries(exec.sections('env').map((entry) => [entry.text('name'), entry.text('value')])),
    apiVersion: exec.text('apiVersion') || 'client.authentication.k8s.io/v1',
    installHint: exec.text('installHint'),
    providesClusterInfo: exec.flag('provideClusterInfo'),
  }
}

/** A mapping of the file. A missing key reads as empty; a value of another type throws an error that names its key. */
class Section {
  readonly members: Readonly<Record<string, unknown>>
  /** Relative paths begin in the directory of the kubeconfig. */
  readonly #directory: string

  constructor(value: unknown, key: string, directory: string) {
    const members = value ?? {}
    if (typeof members !== 'object' || Array.isArray(members)) {
      throw new Error(`${key === '' ? 'it' : `"${key}"`} is not a mapping of keys to values`)
    }
    this.members = members as Record<string, unknown>
    this.#directory = directory
  }

  section(key: string): Section {
    return new Section(this.members[key], key, this.#directory)
  }

  sections(key: string): Section[] {
    return this.#list(key).map((item) => new Section(item, key, this.#directory))
  }

  /** Returns the member `key` of the entry of a list that has this name. */
  named(list: string, key: string, name: string): Section | null {
    const entry = this.sections(list).find((section) => section.text('name').trim() === name)
    return entry?.section(key) ?? null
  }

  text(key: string): string {
    return textOf(this.members[key], key)
  }

  texts(key: string): string[] {
    return this.#list(key).map((item) => textOf(item, key))
  }

  /** kubectl reads the booleans of YAML 1.1. */
  flag(key: string): boolean {
    return /^(?:true|yes|y|on)$/i.test(this.text(key))
  }

  path(key: string): string {
    return this.text(key) && resolve(this.#directory, this.text(key).trim())
  }

  /** `KEY-data` precedes the file `KEY`. */
  pem(key: string): PemSource {
    const data = this.text(`${key}-data`)
    if (data !== '') return { text: decodeText(Buffer.from(data, 'base64')) }
    return this.text(key) === '' ? null : { path: this.path(key) }
  }

  #list(key: string): unknown[] {
    const list = this.members[key] ?? []
    if (Array.isArray(list)) return list
    throw new Error(`"${key}" is not a list`)
  }
}

function textOf(value: unknown, key: string): string {
  if (typeof value === 'object' && value !== null) throw new Error(`"${key}" is not a text`)
  return String(value ?? '')
}
