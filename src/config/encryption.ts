// Whether a change of the network config takes encryption, or its pre-shared key, from a node.
//
// A node that has encrypted takes a config without encryption only if its `EndEncryption` is higher than in the node's own
// config. A flag would not do: an old manifest or a backup may have it from an earlier time without encryption. flanneld
// ignores the key.
import { memoizeLast } from '../base/memoize.ts'
import { orNull } from '../base/or-null.ts'
import type { WireguardConfig } from './backend-config.ts'
import { decodeBackend } from './decode-backend.ts'
import { parseNetworkConfig } from './network-config.ts'

/** `psk`: the tunnel stays encrypted, with another pre-shared key or without one. */
type EncryptionLoss = 'encryption' | 'psk'

/** Returns false also for a config that cannot be decoded. */
export function isEncrypted(rawConfig: string): boolean {
  return wireguardOf(rawConfig) !== null
}

/** Returns what a node loses when it goes from one raw config to the other; `null` if it loses neither. */
export function encryptionLoss(rawBefore: string, rawAfter: string): EncryptionLoss | null {
  if (!isEncrypted(rawBefore)) return null
  if (!isEncrypted(rawAfter)) return 'encryption'
  const key = presharedKeyOf(rawBefore)
  return key !== null && key !== presharedKeyOf(rawAfter) ? 'psk' : null
}

/** Returns 0 for a config without the key, and for one that cannot be decoded. */
export function endEncryptionOf(rawConfig: string): number {
  return orNull(() => parseNetworkConfig(rawConfig).endEncryption) ?? 0
}

/** Returns whether the change takes encryption away although the new config does not say that this is meant. */
export function dropsEncryption(rawBefore: string, rawAfter: string): boolean {
  return encryptionLoss(rawBefore, rawAfter) === 'encryption' && endEncryptionOf(rawAfter) <= endEncryptionOf(rawBefore)
}

export function presharedKeyOf(rawConfig: string): string | null {
  return wireguardOf(rawConfig)?.presharedKey ?? null
}

/** A daemon asks about the same config at each check. */
const wireguardOf = memoizeLast(
  (rawConfig: string): WireguardConfig | null =>
    orNull(() => decodeBackend(parseNetworkConfig(rawConfig)).wireguard) ?? null,
)
