// Which clients the members of the store of `init` admit. The first host writes this record, and each member's keeper applies it.
// Nodes keep a copy, so that a restore on any of them knows the hosts that were removed since the backup.
import { isJsonObject } from '../../base/json-object.ts'

/** See docs/formats.md. */
const VERSION = 1

export interface Trust {
  /** The certificates in PEM form that sign those of hosts and of tokens. */
  readonly authorities: string
  /** The authority of tokens is derived from it, so another value voids all tokens. */
  readonly tokenEpoch: string
  /** The certificate that all hosts of a store of 0.11.0 or older have; `null` once it is retired, and in a later store. */
  readonly sharedCertificate: string | null
  /** Serial numbers in hexadecimal digits. The list only grows. */
  readonly revoked: readonly string[]
  /** A larger number makes the members restart, which closes the connections of revoked certificates. */
  readonly restarts: number
  /** The length of `revoked` at the last restart. */
  readonly revokedAtRestart: number
  /** True if only invitations admit hosts. */
  readonly isInviteOnly: boolean
}

export function writtenTrust(trust: Trust): object {
  const { authorities, tokenEpoch, sharedCertificate, revoked, restarts, revokedAtRestart, isInviteOnly } = trust
  const fields = { authorities, tokenEpoch, sharedCertificate, revoked, restarts, revokedAtRestart, isInviteOnly }
  return { version: VERSION, ...fields }
}

/** Returns `null` for a damaged value, and for one of a newer version. */
export function trustIn(value: unknown): Trust | null {
  if (!isJsonObject(value) || value.version !== VERSION) return null
  const { authorities, tokenEpoch, sharedCertificate, revoked, restarts, revokedAtRestart, isInviteOnly } = value
  if (typeof authorities !== 'string' || typeof tokenEpoch !== 'string') return null
  if (sharedCertificate !== null && typeof sharedCertificate !== 'string') return null
  if (typeof restarts !== 'number' || typeof revokedAtRestart !== 'number') return null
  if (!Array.isArray(revoked) || !revoked.every((serial) => /^([0-9a-f]{2}){1,20}$/.test(serial))) return null
  const counts = { restarts, revokedAtRestart }
  return { authorities, tokenEpoch, sharedCertificate, revoked, ...counts, isInviteOnly: isInviteOnly === true }
}
