// Remedies for a node that `init` or `join` has made. Its operator has set no flag of the store, and the node's login may
// change little in etcd, so these remedies name commands of flannelette.

import { formatPrefix } from '../../../dataplane/index.ts'
import { FIRST_HOST, placeholder, sh, step, steps } from '../../base/remedy.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { parseInvitedUser } from '../../config/invited-user.ts'
import type { SetupRole } from './setup-role.ts'

/** Why the store that `init` runs does not serve a node. */
export type StoreFault = 'unreachable' | 'login' | 'certificate' | 'no-leader' | 'full'

const STORE_STATUS = 'systemctl status flannelette-etcd'
const REPEAT_INIT = 'flannelette init restores what is missing'
const NO_LEADER = `start more than half of the members, which flannelette nodes lists: ${STORE_STATUS} on each`
const FULL =
  'on the first host load /var/lib/flannelette-etcd/etcdctl.env, compact and defragment the store, then: etcdctl alarm disarm'

export const REPLACE_FIRST_HOST =
  'if the first host is lost, run flannelette init --same-host on one node that all others can reach, and on the others the join that it prints; with a backup, run flannelette init --restore BACKUP instead, on a member of the store if one is left'

export const WHAT_A_BACKUP_ADDS =
  'flannelette backup FILE saves config, logins and members; without it, all nodes must join again if this host is lost'

export const RUNS_ANOTHER_STORE = 'runs another store, not the one that this node has joined'

export const ON_FIRST_HOST = `run this command on the first host; ${REPLACE_FIRST_HOST}`

export const STORE_REMEDIES: Readonly<Record<'first' | 'joined', Readonly<Record<StoreFault, string>>>> = {
  first: {
    unreachable: `check the store of this host: ${STORE_STATUS}; flannelette doctor shows its members and its quorum; if flannelette init was interrupted, repeat it`,
    login: REPEAT_INIT,
    certificate: REPEAT_INIT,
    'no-leader': NO_LEADER,
    full: FULL,
  },
  joined: {
    unreachable: `if the first host has a new address, run flannelette join ADDRESS with it; else check there: ${STORE_STATUS}; ${REPLACE_FIRST_HOST}`,
    login:
      'the login of this host was revoked: run flannelette invite NAME --subnet CIDR with its subnet on the first host, and here the command that it prints; or flannelette leave',
    certificate: 'if the first host has a new address, run flannelette join ADDRESS with it',
    'no-leader': NO_LEADER,
    full: FULL,
  },
}

/** For a node whose certificate or key is damaged, as after a kill between their writes. */
export const WRITE_TLS_FILES: Readonly<Record<'first' | 'joined', string>> = {
  first: 'if init was interrupted, repeat it; flannelette init writes these files again',
  joined: 'if join was interrupted, repeat it; flannelette join ADDRESS --token TOKEN writes these files again',
}

export const REMOVE_NODE = steps(
  step('Find the node that does not answer.', sh`flannelette nodes`),
  step(
    'If that node is gone for good, remove it to free its lease.',
    sh`flannelette remove-node ${placeholder('NAME')}`,
    FIRST_HOST,
  ),
)

/** Returns the command that changes an option of the node, and keeps its subnet. */
export function repeatedSetup(role: SetupRole, flag = ''): string {
  const command = { first: 'init', joined: 'join', external: 'init --etcd-endpoints URLS' }[role]
  return `flannelette ${command} ${flag}`.trimEnd()
}

/** For another node, whose role is not known. */
export const PEER_PUBLIC_IP = 'flannelette join --public-ip ADDRESS there, on the first host with init in place of join'

/** Returns the command that invites a host again. Without its subnets it would get others, which `join` refuses. */
export function inviteAgain(name: string, subnets: readonly string[]): string {
  const flags = subnets.length === 0 ? [] : ['--subnet', subnets.join(',')]
  return shellCommand('flannelette', 'invite', name, ...flags)
}

/** Returns the command that takes a node to the store at an address or `ADDRESS:PORT`. */
export function rejoinCommand(store: string): string {
  return shellCommand('flannelette', 'join', store, '--token', 'TOKEN', '--same-host')
}

/** For a network with two stores that both work. Each is given as `rejoinCommand` takes it. */
export function keepEitherStore(own: string, other: string): string {
  return (
    `to keep this store, run on each node of the other: ${rejoinCommand(own)}; ` +
    `to keep the other, run on each node of this one: ${rejoinCommand(other)}; ` +
    'nodes keep their subnets and containers, and the first host of the store that you give up joins last; ' +
    'get TOKEN on the first host that stays, with flannelette token, or for an invited host with flannelette invite NAME --subnet CIDR'
  )
}

/** For a node whose first host has a new store. @param username that of the node in the lost store */
export function joinNewStore(endpoint: string, username: string | null): string {
  const join = rejoinCommand(new URL(endpoint).host)
  const invitee = parseInvitedUser(username)
  const source = invitee === null ? 'flannelette token' : inviteAgain(invitee.name, [formatPrefix(invitee.subnet)])
  return `if you have made that host the first host, get a token there with ${source}; this node then keeps its subnet and its containers with: ${join}`
}

/** For a first host whose published address does not lead to it. */
export const PUBLISH_STORE_ADDRESS =
  'run there flannelette init --iface NAME, or behind NAT flannelette init --public-ip ADDRESS'

/** Returns the advice to move a node to another interface. */
export function chooseAnotherInterface(role: SetupRole | null = null): string {
  return role === null
    ? 'restart with another --iface'
    : `move the node to another interface: ${repeatedSetup(role, '--iface NAME')}`
}
