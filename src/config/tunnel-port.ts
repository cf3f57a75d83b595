// The keys of the network config that move a tunnel to another UDP port, for a host on which another program has the port.
import { FIRST_HOST, type Remedy, sh, step, steps } from '../base/remedy.ts'
import { BACKENDS, type BackendType } from './backend-rows.ts'
import { WIREGUARD_DEVICES } from './backends/wireguard.ts'

/** A port of a tunnel that another program has. */
export interface BusyPort {
  readonly port: number
  /** The program or the device; `null` if it is not known. */
  readonly holder: string | null
  /** The words of `network set` that move the tunnel to a port that is free on this host. */
  readonly assignments: readonly string[]
}

/** Returns the key below `Backend` that sets the port of a device. */
function portKeyOf(type: BackendType, deviceName: string): string {
  if (BACKENDS[type].nextHop !== 'key') return 'Port'
  return deviceName === WIREGUARD_DEVICES.ipv6 ? 'ListenPortV6' : 'ListenPort'
}

/** They name the backend too, because the store may still have another one, which lacks the key. */
export function portAssignments(type: BackendType, deviceName: string, port: number): string[] {
  return [`Backend.Type=${type}`, `Backend.${portKeyOf(type, deviceName)}=${port}`]
}

export function busyPortInWords({ port, holder }: Pick<BusyPort, 'port' | 'holder'>): string {
  return `UDP port ${port} is in use by ${holder ?? 'another program'}`
}

export function busyPortRemedy({ port, holder, assignments }: BusyPort): Remedy {
  return steps(
    holder === null && step('Find the program that holds the port.', sh`ss -lunp sport = ${`:${port}`}`),
    step(
      'Move the tunnel of all nodes to a free port, and allow that port in your firewalls. If the store is etcd, this command changes the config.',
      sh`flannelette network set ${assignments}`,
      FIRST_HOST,
    ),
    `Or, if you do not need ${holder ?? 'that program'}, stop it for good and restart the daemon.`,
  )
}
