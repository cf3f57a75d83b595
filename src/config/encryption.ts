// Whether a change of the network config takes encryption, or its pre-shared key, from a node.
import { orNull } from '../base/or-null.ts'
import type { WireguardConfig } from './backend-config.ts'
import { decodeBackend } from './decode-backend.ts'
import { parseNetworkConfig } from './network-config.ts'

/** `psk`: the tunnel stays encrypted, with another pre-shared key or without one. */
type EncryptionLoss = 'encryption' | 'psk'

/** A config of a restored store that a node does not apply. */
export interface RestoredConfig {
  readonly loss: EncryptionLoss
  readonly backend: string
}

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

export function presharedKeyOf(rawConfig: string): string | null {
  return wireguardOf(rawConfig)?.presharedKey ?? null
}

function wireguardOf(rawConfig: string): WireguardConfig | null {
  return orNull(() => decodeBackend(parseNetworkConfig(rawConfig)).wireguard) ?? null
}
