// Endpoints and credentials of etcd, from flanneld's flags and defaults.

import { isIP } from 'node:net'
import { posix } from 'node:path'
import { usageError } from '../base/errors.ts'
import { orNull } from '../base/or-null.ts'
import { type Command, placeholder, type Remedy, sh } from '../base/remedy.ts'
import { DEFAULT_ETCD_ENDPOINTS } from './flag-table.ts'
import type { FlagValues } from './flag-values.ts'

interface PemTexts {
  readonly ca: string
  readonly cert: string
  readonly key: string
}

export interface EtcdOptions {
  /** `http://host:port` or `https://host:port`, always with the port, tried in turn. */
  readonly endpoints: readonly string[]
  /** Cleaned as by Go's `path.Join`: with or without a slash in front, or empty. `keyUnder` makes keys of it. */
  readonly prefix: string
  /** Paths of PEM files; `null` for none. Key and certificate come together. */
  readonly keyFile: string | null
  readonly certFile: string | null
  readonly caFile: string | null
  /** The texts in place of the three files: `join` has them before it may write a file. */
  readonly pem?: PemTexts
  readonly username: string | null
  /** Never part of a message. */
  readonly password: string | null
  /** Present if this is the store that `init` runs: the role of the node, from which remedies follow. */
  readonly setupRole?: 'first' | 'joined'
  /** The way past the gate, for the commands of a member's own host: a client of `endpoint` connects to `url` with `pem`. */
  readonly shortcut?: { readonly endpoint: string; readonly url: string; readonly pem: PemTexts }
}

/**
 * Decodes the etcd flags; an empty value counts as absent, as with flanneld.
 * @throws FlanneletteError `usage` for values that contradict each other or contain no server
 */
export function etcdOptions(values: FlagValues): EtcdOptions {
  const given = (flag: string) => values.text(flag) || null
  const keyFile = given('etcd-keyfile')
  const certFile = given('etcd-certfile')
  const caFile = given('etcd-cafile')
  // As in etcd's client, files for TLS imply https.
  const scheme = [keyFile, certFile, caFile].every((file) => file === null) ? 'http' : 'https'
  const endpoints = parseEndpoints(values.text('etcd-endpoints'), values.source('etcd-endpoints'), scheme)
  if ((keyFile === null) !== (certFile === null)) {
    const present = keyFile === null ? 'etcd-certfile' : 'etcd-keyfile'
    const missing = keyFile === null ? 'etcd-keyfile' : 'etcd-certfile'
    throw usageError(`${values.source(present)} is set without --${missing}`, 'Set both flags, or neither.')
  }
  return {
    endpoints,
    prefix: cleanPrefix(values.text('etcd-prefix')),
    keyFile,
    certFile,
    caFile,
    username: given('etcd-username'),
    password: given('etcd-password'),
  }
}

/**
 * Parses a comma-separated list; blanks around an endpoint are ignored. As in etcd's client the scheme may be missing,
 * which then is `scheme`. The port is required: URLs would default to the port of a web server.
 * @throws FlanneletteError `usage` that says what to write
 */
export function parseEndpoints(text: string, source = '--etcd-endpoints', scheme: 'http' | 'https' = 'http'): string[] {
  if (text.includes('@')) {
    // The text before the @ is not printed: it may be a password, with commas in it.
    const shown = text.slice(text.lastIndexOf('@') + 1)
    throw usageError(
      `${source}: …@${shown} contains a user name`,
      'Remove the user name and password from the URL, and set --etcd-username and --etcd-password instead.',
    )
  }
  const endpoints = text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '')
    .map((part) => parseEndpoint(part, source, scheme))
  if (endpoints.length > 0) return [...new Set(endpoints)]
  throw usageError(`${source} contains no server`, `List at least one server, for example ${DEFAULT_ETCD_ENDPOINTS}.`)
}

const FORM = 'Use the form http://HOST:PORT or https://HOST:PORT.'
const DEFAULT_PORT = 2379

function parseEndpoint(text: string, source: string, defaultScheme: string): string {
  const wrong = (what: string, remedy: Remedy) => usageError(`${source}: ${text} ${what}`, remedy)
  const [, given = defaultScheme, authority = '', path = ''] = /^(?:([a-z][\w+.-]*):\/\/)?([^/?#]*)\/*([\s\S]*)$/i.exec(
    text,
  )!
  const scheme = given.toLowerCase()
  if (/\s/.test(text)) throw wrong('contains a space', 'Separate endpoints with commas.')
  if (!/^https?$/.test(scheme)) throw wrong('is not an endpoint', FORM)
  if (/^[^[].*:.*:/.test(authority)) {
    throw wrong('is not an endpoint', `Put an IPv6 address in brackets: ${scheme}://[ADDRESS]:PORT.`)
  }
  const [, name = '', port = ''] = /^(\[.*\]|[^:]*)(?::(.*))?$/.exec(authority) ?? []
  const host = hostOf(name)
  if (host === null) throw wrong('contains no host', FORM)
  if (path !== '') {
    const remedy = `${port === '' ? FORM : `Use ${scheme}://${authority}.`} To set the key prefix, use --etcd-prefix.`
    throw wrong('has more than host and port', remedy)
  }
  const example = `Include a valid port, for example ${scheme}://${name}:${DEFAULT_PORT}.`
  if (port === '') throw wrong('has no port', example)
  if (!/^\d{1,5}$/.test(port) || Number(port) < 1 || Number(port) > 65_535) {
    throw wrong('has no port from 1 to 65535', example)
  }
  return `${scheme}://${host}:${Number(port)}`
}

/** Returns the normalized host; `null` if it is invalid, or an ambiguous IPv4 address such as `10.1`. */
function hostOf(name: string): string | null {
  const hostname = orNull(() => new URL(`http://${name}/`).hostname)
  return isIP(hostname ?? '') === 4 && hostname !== name ? null : hostname
}

/** Resolves `.` and `..`, and removes doubled and final slashes. Adds none in front: `net` and `/net` are two networks. */
export function cleanPrefix(text: string): string {
  const prefix = posix.join(text, '.')
  return prefix === '.' ? '' : prefix
}

export function keyUnder(prefix: string, name: string): string {
  return posix.join(prefix, name)
}

/** An etcdctl command with the endpoints and credentials of the daemon; etcdctl asks for the password. */
export function etcdctlCommand(options: EtcdOptions, ...words: string[]): Command {
  const { endpoints, caFile, certFile, keyFile, username } = options
  const flags = { endpoints: endpoints.join(','), cacert: caFile, cert: certFile, key: keyFile, user: username }
  return sh`etcdctl ${flagWords(flags)} ${words}`
}

/** The command that copies this network from etcd's v2 key space. The operator fills in the password. */
export function migrateCommandLine(options: EtcdOptions): Command {
  const flags = flagWords({
    'etcd-endpoints': options.endpoints.join(','),
    'etcd-prefix': options.prefix,
    'etcd-cafile': options.caFile,
    'etcd-certfile': options.certFile,
    'etcd-keyfile': options.keyFile,
    'etcd-username': options.username,
  })
  const migrate = sh`flannelette migrate etcd-v2 ${flags}`
  return options.password === null ? migrate : sh`FLANNELETTE_ETCD_PASSWORD=${placeholder('PASSWORD')} ${migrate}`
}

function flagWords(flags: Readonly<Record<string, string | null>>): string[] {
  return Object.entries(flags).flatMap(([name, value]) => (value === null ? [] : [`--${name}`, value]))
}
