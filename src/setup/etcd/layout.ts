// The directory of the etcd that `init` runs. etcd reads and writes only `member/`; the rest is root's.
import { existsSync, statSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { fileProblem, readOwnFile } from '../../base/own-file.ts'
import { jsonText, withPort } from '../../base/text.ts'
import { ON_FIRST_HOST } from '../../model/status/setup-remedies.ts'

export const STORE_DIRECTORY = '/var/lib/flannelette-etcd'
/** Not etcd's 2379: Debian's package starts a server there. */
export const DEFAULT_STORE_PORT = 2479

/** A store that still has the shared login keeps version 1. */
const RECORD_VERSION = 2

/** The content of `store.json`. */
export interface StoreRecord {
  /** The address or name at which other hosts reach this member. */
  readonly address: string
  /** The port for clients. */
  readonly port: number
  /** The keys of the authorities and the secrets of tokens and hosts are derived from it too. */
  readonly rootPassword: string
  /** The fields of version 1; absent once the shared login is retired. */
  readonly shared?: SharedSecrets
}

interface SharedSecrets {
  /** The seed of the shared certificate. */
  readonly clientSeed: string
  /** The password of the user `join`. */
  readonly joinPassword: string
  readonly isTokenDisabled?: true
}

/** Returns the TCP ports of a member: for clients, and for other members. */
export function storePorts(port: number): [client: number, peer: number] {
  return [port, port + 1]
}

/** Returns the port on loopback at which etcd serves its gate, and the commands of its own host. */
export function localPort(port: number): number {
  return port + 2
}

export function httpsUrl(address: string, port: number): string {
  return `https://${withPort(address, port)}`
}

export function storePaths(directory: string) {
  const member = `${directory}/member`
  return {
    record: `${directory}/store.json`,
    caKey: `${directory}/ca.key`,
    ca: `${directory}/ca.pem`,
    rootCertificate: `${directory}/client.pem`,
    rootKey: `${directory}/client.key`,
    etcdctlVariables: `${directory}/etcdctl.env`,
    host: `${directory}/host.json`,
    member,
    config: `${member}/etcd.yaml`,
    aloneConfig: `${member}/etcd-alone.yaml`,
    memberCa: `${member}/ca.pem`,
    trustedClients: `${member}/client.pem`,
    appliedTrust: `${member}/trust.json`,
    memberChain: `${member}/server.pem`,
    memberKey: `${member}/server.key`,
    data: `${member}/data`,
  }
}

export function hasStore(directory: string): boolean {
  return existsSync(storePaths(directory).record)
}

/** Returns the port for clients; `null` on a host without a member. Every member has this file, also a further one. */
export function readMemberPort(directory = STORE_DIRECTORY): number | null {
  // There may be no such file. A user who may not read it cannot read the firewall either.
  const config = orNull(() => readOwnFile(storePaths(directory).config)) ?? ''
  const port = /^advertise-client-urls: .*:(\d+)"$/m.exec(config)?.[1]
  return port === undefined ? null : Number(port)
}

/** Writes a file that only its owner can read, and that survives a power cut. In `member/` that is the user of etcd. */
export function writePrivateFile(path: string, content: string | Uint8Array): void {
  const directory = dirname(path)
  const owner = basename(directory) === 'member' ? statSync(directory, { throwIfNoEntry: false }) : undefined
  writeFileAtomically(path, content, { mode: 0o600, durable: true, owner })
}

export function writeStoreRecord(directory: string, record: StoreRecord): void {
  // A fixed order of the keys: a repeated `init` must write the same bytes.
  const { address, port, rootPassword, shared } = record
  const { clientSeed, joinPassword, isTokenDisabled } = shared ?? {}
  const fields = { address, port, clientSeed, rootPassword, joinPassword, isTokenDisabled }
  const version = shared === undefined ? RECORD_VERSION : 1
  writePrivateFile(storePaths(directory).record, jsonText({ version, ...fields }))
}

/** @throws FlanneletteError `usage` without a store, `not-permitted`, `store-unreadable` */
export function readStoreRecord(directory: string): StoreRecord {
  const path = storePaths(directory).record
  return parseStoreRecord(recordText(path), path)
}

/** @param path names the text in messages @throws FlanneletteError `store-unreadable` */
export function parseStoreRecord(text: string, path: string): StoreRecord {
  const { version, address, port, clientSeed, rootPassword, joinPassword, isTokenDisabled } =
    parseJsonObject(text) ?? {}
  if (typeof version === 'number' && version > RECORD_VERSION) {
    const message = `${path} has format version ${version}, but this flannelette reads version ${RECORD_VERSION}`
    throw new FlanneletteError('store-unreadable', message, {
      remedy: 'A newer version of flannelette wrote the file. Install that version again.',
    })
  }
  if (typeof rootPassword === 'string' && typeof address === 'string' && typeof port === 'number') {
    const record = { address, port, rootPassword }
    if (version === RECORD_VERSION) return record
    if (typeof clientSeed === 'string' && typeof joinPassword === 'string') {
      return { ...record, shared: { clientSeed, joinPassword, ...(isTokenDisabled === true && { isTokenDisabled }) } }
    }
  }
  throw new FlanneletteError('store-unreadable', `${path} is damaged`, { remedy: 'Restore the file from a backup.' })
}

function recordText(path: string): string {
  try {
    return readOwnFile(path, 'secret')
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    if (code === 'ENOENT') {
      throw new FlanneletteError('usage', `this host has no store: ${path} does not exist`, { remedy: ON_FIRST_HOST })
    }
    if (code === 'EACCES')
      throw new FlanneletteError('not-permitted', `cannot read ${path}`, { remedy: 'Run the command as root.' })
    throw new FlanneletteError('store-unreadable', `cannot read ${path}: ${fileProblem(cause)}`, { cause })
  }
}
