// Tells who has sent the ICMP error that a probe has met.
import { formatAddress } from '../../../../dataplane/index.ts'
import type { ProbeResponse } from '../../../host/probe/probe.ts'
import { covers } from '../../../host/routes/policy-rules.ts'
import type { Path } from '../../node/path.ts'

export function isFromPeer(response: ProbeResponse | null, { publicIp, subnet }: Path): boolean {
  if (response === null || !('by' in response)) return false
  const sender = formatAddress(response.by)
  return sender === publicIp || covers(subnet, sender)
}
