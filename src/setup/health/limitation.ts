// Whether the members enforce the rights of their users. Without the fix of CVE-2026-33343, etcd checks no rights inside a
// nested transaction. The verdict comes from version numbers alone.
import type { MemberHealth } from '../../model/status/store-health.ts'
import { isAtLeast, minorsAhead } from '../store/etcd/version.ts'

/** The first release of each line with the fix, from etcd's changelog. Later lines have it from their start. */
const FIXED_UPSTREAM = ['3.4.42', '3.5.28', '3.6.9']
/** Debian has added the fix to this version, which etcd reports without the revision. */
const FIXED_IN_DEBIAN = { version: '3.5.16', revision: 11 }

type Verdict = 'fixed' | 'affected' | 'unknown'

/** Returns `null` if all members that respond have the fix. @param packageVersion that of the member of this host */
export function limitationOf(members: readonly MemberHealth[], packageVersion: string | null): string | null {
  const withVerdict = (verdict: Verdict) =>
    members.filter(({ version, isThisHost }) => {
      return version !== null && verdictOn(version, isThisHost ? packageVersion : null) === verdict
    })
  const effect = 'cannot keep a host with any token, even a withdrawn one, from changing the whole store'
  const source = 'CVE-2026-33343, see docs/security.md'
  const [affected] = withVerdict('affected')
  if (affected !== undefined) return `etcd ${affected.version} ${effect} (${source})`
  const hosts = withVerdict('unknown').map(({ address }) => address)
  if (hosts.length === 0) return null
  const { version, revision } = FIXED_IN_DEBIAN
  return `unless it is Debian's ${version}-${revision} or later, the etcd of ${hosts.join(' and ')} ${effect} (${source})`
}

function verdictOn(version: string, packageVersion: string | null): Verdict {
  const fixed = FIXED_UPSTREAM.find((release) => minorsAhead(release, version) >= 0)
  if (fixed === undefined || isAtLeast(version, fixed)) return 'fixed'
  if (version !== FIXED_IN_DEBIAN.version) return 'affected'
  // A rebuild (+b1) and a backport (~bpo13+1) have the patches of their revision.
  const [, upstream, revision] = /^(?:\d+:)?([\d.]+)-(\d+)/.exec(packageVersion ?? '') ?? []
  if (upstream !== version) return 'unknown'
  return Number(revision) >= FIXED_IN_DEBIAN.revision ? 'fixed' : 'affected'
}
