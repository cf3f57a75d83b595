// Reads subnet.env as flannel's CNI plugin does (`loadFlannelSubnetEnv`), which is much stricter than a shell or our plugin.
// A line counts only if all before its first `=` is the name of a variable, and all after it is the value.
import { isIP } from 'node:net'
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js'
import { sanitize } from '../../base/text.ts'
import { decodeText, HAS_ZERO_BYTES } from '../../base/text-input.ts'
import { parseDotenv } from '../../model/state/subnet-file.ts'

export interface PluginProblem {
  /** True if no pod can start. Otherwise the plugin sets pods up with other values than the file seems to have. */
  readonly isRefused: boolean
  readonly cause: string
}

const VARIABLES = new Map<string, (value: string) => boolean>([
  ['FLANNEL_NETWORK', isCidrList],
  ['FLANNEL_SUBNET', isCidr],
  ['FLANNEL_IPV6_NETWORK', isCidrList],
  ['FLANNEL_IPV6_SUBNET', isCidr],
  ['FLANNEL_MTU', (value) => /^\d+$/.test(value) && Number(value) < 2 ** 32],
  ['FLANNEL_IPMASQ', () => true],
])

/** The plugin needs one variable of each row. */
const REQUIRED = [
  ['FLANNEL_NETWORK', 'FLANNEL_IPV6_NETWORK'],
  ['FLANNEL_SUBNET', 'FLANNEL_IPV6_SUBNET'],
  ['FLANNEL_MTU'],
  ['FLANNEL_IPMASQ'],
]

/** Returns `null` if the plugin reads the file as it is meant. */
export function pluginProblem(bytes: Buffer): PluginProblem | null {
  const values = new Map<string, string>()
  for (const line of bytes.toString().split('\n')) {
    const [name = '', value] = line.replace(/\r$/, '').split(/=(.*)/s)
    const isValid = VARIABLES.get(name)
    if (isValid === undefined) continue
    if (value === undefined || !isValid(value)) {
      return { isRefused: true, cause: `the line '${sanitize(line)}' needs a valid value, without quotes or blanks` }
    }
    values.set(name, value)
  }
  const missing = REQUIRED.find((names) => !names.some((name) => values.has(name)))
  const meant = parseDotenv(decodeText(bytes))
  const skipped = (missing ?? [...VARIABLES.keys()]).find((name) => meant.has(name) && !values.has(name))
  if (skipped !== undefined) return { isRefused: missing !== undefined, cause: whySkipped(skipped, bytes) }
  if (missing !== undefined)
    return { isRefused: true, cause: bytes.includes(0) ? HAS_ZERO_BYTES : `it has no ${missing[0]}` }
  const masquerade = values.get('FLANNEL_IPMASQ')!
  if (masquerade === 'true' || !/true/i.test(masquerade)) return null
  return { isRefused: false, cause: `'FLANNEL_IPMASQ=${sanitize(masquerade)}' counts as false` }
}

function whySkipped(name: string, bytes: Buffer): string {
  const encoding = getBOMEncoding(bytes)
  if (encoding === null) return `no line begins with exactly ${name}=`
  return `it is saved as ${encoding.toUpperCase()} with a byte order mark`
}

function isCidrList(value: string): boolean {
  return value.split(',').every(isCidr)
}

/** Follows `net.ParseCIDR` of Go. */
function isCidr(value: string): boolean {
  const [, address = '', length] = /^([\da-f.:]+)\/(\d+)$/i.exec(value) ?? []
  const version = isIP(address)
  return version !== 0 && Number(length) <= (version === 4 ? 32 : 128)
}
