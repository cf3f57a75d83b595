// Recognises the keepalives of daemons, and the probes of `doctor` and `ping NODE`. Some are meant to be refused.
import { icmpv4, tcp } from '../../../dataplane/headers.ts'
import { echoKind, type FrameLayout, hasPorts } from '../capture/values/layout.ts'

/** ping(8) puts a timestamp in front of its pattern. */
const PATTERN_OFFSET = icmpv4.HEADER_LEN + 16
const PATTERN_BYTES = 4

export function isOwnProbe({ view, limit, packets }: FrameLayout): boolean {
  const [packet] = packets
  if (packet === undefined) return false
  const { transport, transportAt: at, end } = packet
  if (transport === 'TCP' && hasPorts(packet)) {
    return tcp.getSourcePort(view, at) === tcp.PROBE_PORT || tcp.getDestinationPort(view, at) === tcp.PROBE_PORT
  }
  if (echoKind(view, packet) === null) return false
  if (end - at === icmpv4.HEADER_LEN) return true
  const holdsPattern = at + PATTERN_OFFSET + PATTERN_BYTES <= Math.min(end, limit)
  return holdsPattern && view.getInt32(at + PATTERN_OFFSET) === icmpv4.PROBE_PATTERN
}
