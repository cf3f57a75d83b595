// The check of routes that other programs have added into the TUN. The daemon follows them, and reports those that it cannot.

import { error, type Finding, ok, warning } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'

export function tunnelRoutes({ view }: Facts): Finding[] {
  const { status, alive } = view
  if (status?.conditions === undefined || !alive || status.dataplane !== 'userspace') return []
  const found = status.conditions.filter(({ about }) => about === 'route')
  if (found.length === 0) return [ok('the daemon reports no route into the tunnel that it cannot follow')]
  return found.map(({ severity, message, remedy }) => (severity === 'notice' ? warning : error)(message, remedy ?? ''))
}
