// subnet.env: the file from which the CNI plugin and container engines read this node's subnets and MTU. Written byte
// for byte as flannel writes it, read leniently, and removed as soon as its content is no longer true. Docker options that
// another program has put there stay.

import { rmSync, statSync } from 'node:fs'
import { parse } from 'dotenv'
import {
  containsPrefix,
  type Ipv4Prefix,
  type Ipv6Prefix,
  type Prefix,
  parseIpv6Prefix,
  parsePrefix,
  samePrefix,
} from '../../../dataplane/index.ts'
import { holdsAlready, writeFileAtomically } from '../../base/atomic-file.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { fileProblem, readOwnBytes, writeOwnFile } from '../../base/own-file.ts'
import { sanitize } from '../../base/text.ts'
import { decodeText } from '../../base/text-input.ts'
import { bridgeAddressIn, currentOptions, hasOnlyOptions, withoutOptions } from './options-in-subnet-file.ts'
import {
  formatSubnetFile,
  type NodeSubnets,
  SUBNET_FIELDS,
  SUBNET_VARIABLES,
  type SubnetFile,
} from './subnet-file-text.ts'

/** Known values of a node: an absent entry is not known yet, and `null` is known not to exist. */
export type KnownSubnets = Partial<NodeSubnets>

/** What a file says. Entries that are not prefixes are skipped. */
export interface ReadSubnets {
  /** Some versions of flannel write a list. */
  readonly network: readonly Ipv4Prefix[]
  /** `null` unless the file names exactly one. */
  readonly subnet: Ipv4Prefix | null
  readonly ipv6Network: readonly Ipv6Prefix[]
  readonly ipv6Subnet: Ipv6Prefix | null
}

/**
 * Writes the file as a whole and durably, mode 0644 regardless of the umask, or the mode of the existing file; creates
 * a missing directory. A file with the same content is not written.
 * @param options Docker options to write in place of those that the file has
 * @throws FlanneletteError `usage` when that is impossible
 */
export function writeSubnetFile(path: string, file: SubnetFile, options?: string): void {
  try {
    const present = readSubnetText(path)
    if (present !== null && isCurrentSubnetText(present, file, options) && holdsAlready(path, present)) return
    const own = formatSubnetFile(file)
    const wantedOptions = options ?? currentOptions(present ?? '', file)
    if (present === wantedOptions) {
      // The script may still be appending its lines, and a rename would lose one.
      writeOwnFile(path, own, 'append')
      return
    }
    const mode = (statSync(path, { throwIfNoEntry: false })?.mode ?? 0o644) & 0o777
    writeFileAtomically(path, own + wantedOptions, { mode, durable: true })
  } catch (cause) {
    throw unwritable(path, '--subnet-file', fileProblem(cause), cause)
  }
}

/** Returns whether `writeSubnetFile` would leave a file with this text as it is. */
export function isCurrentSubnetText(text: string, file: SubnetFile, options = currentOptions(text, file)): boolean {
  const own = formatSubnetFile(file)
  return withoutOptions(text) === own && text.replace(own, '') === options
}

/** Returns the error for a file that a flag names and that cannot be written. */
export function unwritable(path: string, flag: string, why: string, cause?: unknown): FlanneletteError {
  const remedy = `Choose a different path with ${flag}.`
  return new FlanneletteError('usage', `${path} cannot be written: ${why}`, { remedy, cause })
}

/** Reads a file back; `null` when there is none, or it cannot be opened. */
export function readSubnetFile(path: string): ReadSubnets | null {
  const text = readSubnetText(path)
  return text === null ? null : parseSubnetFile(text)
}

/** Returns the text of the file; `null` when there is none, or it cannot be opened. */
export function readSubnetText(path: string): string | null {
  // The daemon replaces such a file, or reports why it cannot.
  return orNull(() => decodeText(readOwnBytes(path, 'subnetFile')))
}

/** Reads the text of a subnet file. Docker options alone name one by `--bip`. */
export function parseSubnetFile(text: string): ReadSubnets {
  const values = parseDotenv(text)
  const subnet = hasOnlyOptions(text) ? bridgeAddressIn(text) : values.get(SUBNET_VARIABLES.subnet)
  return {
    network: prefixesIn(values.get(SUBNET_VARIABLES.network), parsePrefix),
    subnet: onlyPrefix(subnet, parsePrefix),
    ipv6Network: prefixesIn(values.get(SUBNET_VARIABLES.ipv6Network), parseIpv6Prefix),
    ipv6Subnet: onlyPrefix(values.get(SUBNET_VARIABLES.ipv6Subnet), parseIpv6Prefix),
  }
}

/**
 * Removes the file when it contradicts the known values: a wrong file gives pods addresses of another node. Returns
 * whether a file was removed.
 */
export function removeStaleSubnetFile(path: string, known: KnownSubnets): boolean {
  const text = readSubnetText(path)
  if (text === null || !contradicts(text, known)) return false
  rmSync(path, { force: true })
  return true
}

function contradicts(text: string, known: KnownSubnets): boolean {
  const remembered = parseSubnetFile(text)
  const isWrong = (name: keyof NodeSubnets) => !agrees([remembered[name] ?? []].flat(), known[name])
  if (!hasOnlyOptions(text)) return SUBNET_FIELDS.some(isWrong)
  // Docker options name the IPv4 subnet, and no network.
  const { subnet } = remembered
  if (subnet === null || known.network === undefined) return isWrong('subnet')
  return isWrong('subnet') || known.network === null || !containsPrefix(known.network, subnet)
}

function agrees(remembered: readonly Prefix[], known: Prefix | null | undefined): boolean {
  if (known === undefined) return true
  return known === null ? remembered.length === 0 : remembered.some((prefix) => samePrefix(prefix, known))
}

function prefixesIn<P extends Prefix>(value: string | undefined, parseEntry: (text: string) => P | null): P[] {
  return (value ?? '').split(',').flatMap((entry) => parseEntry(entry.trim()) ?? [])
}

function onlyPrefix<P extends Prefix>(value: string | undefined, parseEntry: (text: string) => P | null): P | null {
  const prefixes = prefixesIn(value, parseEntry)
  return prefixes.length === 1 ? prefixes[0]! : null
}

/** Dotenv syntax: comments, quotes and `export`. Any other line is skipped, and `$VAR` stays as it is. */
export function parseDotenv(text: string): Map<string, string> {
  return new Map(Object.entries(parse(text)))
}

/** Returns a value as a refusal quotes it, with the cause if that is a variable. */
export function quoteRefusedValue(value: string): string {
  return `"${sanitize(value)}"${value.includes('$') ? '; variables are not expanded' : ''}`
}
