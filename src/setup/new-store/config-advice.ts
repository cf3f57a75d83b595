// The commands by which the first host gives a new store the network config that a node remembers.
//
// The node may not write the config itself, because a config can name programs that all nodes run as root.
import { formatPrefix } from '../../../dataplane/index.ts'
import { orNull } from '../../base/or-null.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { configChanges } from '../../config/config-changes.ts'
import { encryptionLoss, isEncrypted, presharedKeyOf } from '../../config/encryption.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'

/**
 * Returns `null` if no key differs. The command never weakens the encryption of `stored`. It makes a new PSK in place of the
 * remembered one, which must not be printed.
 */
export function commandToSet(stored: string, remembered: string): string | null {
  const keepsBackend = encryptionLoss(stored, remembered) === 'encryption'
  const hasOtherType = parseNetworkConfig(stored).backendType !== parseNetworkConfig(remembered).backendType
  const words = configChanges(stored, remembered).flatMap(({ key, after }) => {
    if (/^backend\./i.test(key)) {
      if (keepsBackend || /\.psk$/i.test(key)) return []
      // `network set` drops the keys of the previous backend by itself.
      if (hasOtherType && after === null) return []
    }
    // A long value is cut off, and is no JSON then.
    const value = after === null ? '' : (orNull(() => String(JSON.parse(after))) ?? 'VALUE')
    return `${key}=${value}`
  })
  const set = shellCommand('flannelette', 'network', 'set', ...words)
  if (lacksPresharedKey(stored, remembered)) return `openssl rand -base64 32 | ${set} Backend.PSK=-`
  return words.length === 0 ? null : set
}

export function lacksPresharedKey(stored: string, remembered: string): boolean {
  return presharedKeyOf(remembered) !== null && presharedKeyOf(stored) === null
}

/** Returns the `init` of a store with the remembered pod networks. */
export function commandToInit(stored: string, remembered: string): string {
  const { ipv4, ipv6 } = parseNetworkConfig(remembered)
  const flags: string[] = []
  if (ipv4 !== null) flags.push('--network', formatPrefix(ipv4.network))
  if (ipv6 !== null) flags.push('--ipv6-network', formatPrefix(ipv6.network))
  if (isEncrypted(stored) || isEncrypted(remembered)) flags.push('--backend', 'wireguard')
  return shellCommand('flannelette', 'init', ...flags)
}
