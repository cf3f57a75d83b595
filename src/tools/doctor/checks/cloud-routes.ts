// The check of the backends `aws-vpc` and `gce`. Only the daemon calls the cloud, so its conditions are the evidence.

import { error, type Finding, note, ok, warning } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'

const FINDINGS = { 'not-ready': error, degraded: warning, notice: note, normal: note } as const

export function cloudRoutes({ view: { status, alive } }: Facts): Finding[] {
  if (status?.dataplane !== 'cloud' || status.lease === null || !alive) return []
  const found = (status.conditions ?? []).filter(({ about }) => about === 'cloud')
  if (found.length > 0) return found.map(({ severity, message, remedy }) => FINDINGS[severity](message, remedy ?? ''))
  return [ok(`the cloud routes ${status.lease.subnet} to this node; its firewall is not checked`)]
}
