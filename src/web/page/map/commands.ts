// The command that shows a stop on a real host.
import { shellCommand } from '../../../base/shell-command.ts'
import { ipOf } from '../../../tools/why/way/headers.ts'
import type { Stop } from '../../../tools/why/way/stop.ts'
import { commandFor } from '../../way/lookup.ts'

/** At `pod`, the command runs inside the pod. Returns `null` if no command shows the stop. */
export function commandAt({ place, space, device, match, headers }: Stop): string | null {
  if (match !== null) return commandFor(match)
  if (device !== null) return shellCommand('tcpdump', '-eni', device)
  if (place === 'route') return ipOf(headers)?.layer === 'ipv6' ? 'ip -6 route' : 'ip route'
  if (space === 'userspace') return 'flannelette trace'
  return place === 'arp' ? 'ip neigh' : place === 'fdb' ? 'bridge fdb' : null
}
