// The etcd user of a host in the store of `init`: `flannelette-host-db1@10.244.3.0-24`. Its name tells a daemon which subnet it
// may hold, also while the store is away.
import { formatAddress, type Ipv4Prefix, parsePrefix } from '../../dataplane/index.ts'
import { isHostName } from '../base/host-name.ts'

export interface Invitee {
  readonly name: string
  readonly subnet: Ipv4Prefix
}

/** The name of a host follows. The first host writes these records, and all hosts read them. */
export const HOST_RECORDS_PREFIX = '/flannelette/hosts/'

const USER_PREFIX = 'flannelette-host-'

/** Returns `db1@10.244.3.0-24`. It has no colon, at which etcdctl would begin the password. */
export function formatInvitee({ name, subnet }: Invitee): string {
  return `${name}@${formatAddress(subnet.address)}-${subnet.length}`
}

export function parseInvitee(text: string): Invitee | null {
  const [, name = '', address, length] = /^(.+)@([\d.]+)-(\d+)$/.exec(text) ?? []
  const subnet = parsePrefix(`${address}/${length}`)
  return subnet !== null && isHostName(name) ? { name, subnet } : null
}

export function invitedUser(invitee: Invitee): string {
  return USER_PREFIX + formatInvitee(invitee)
}

/** Returns `null` for any other user, and without one. */
export function parseInvitedUser(username: string | null): Invitee | null {
  return username?.startsWith(USER_PREFIX) ? parseInvitee(username.slice(USER_PREFIX.length)) : null
}
