// Relates findings to their causes, so that the operator reads the cause first and no warning that it explains.
import type { ReportedFinding } from '../node/finding.ts'

/** Checks whose errors stop the packets between this node and its peers. */
export const PATH_CHECKS: readonly string[] = [
  'underlay-interface',
  'port-owner',
  'wireguard-program',
  'wireguard-ports',
  'firewall-port',
  'overlay-device',
  'kernel-vtep',
  'network-route',
  'peer-address',
  'route-lookup',
  'rp-filter',
  'duplicate-identity',
  'peer-steps',
]

/** In another network namespace doctor can read nothing of the daemon's network. */
const BLINDING_CHECK = 'network-namespace'

/**
 * Sets `explainedBy` where one of a finding's `causes` has found an error. An explained warning becomes a note. An
 * explained error stays one, because it may outlast its cause, unless it is marked as a mere effect.
 */
export function explain(findings: readonly ReportedFinding[]): ReportedFinding[] {
  const failed = new Set(findings.filter(({ severity }) => severity === 'error').map(({ check }) => check))
  return findings.map(({ causes = [], isEffect, ...finding }) => {
    const { severity } = finding
    if (severity === 'ok' || severity === 'note') return finding
    const explainedBy = (severity === 'unseen' ? [BLINDING_CHECK] : causes).find((check) => failed.has(check))
    if (explainedBy === undefined) return finding
    return { ...finding, severity: severity === 'warning' || isEffect ? 'note' : severity, explainedBy }
  })
}
