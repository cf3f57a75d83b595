// Remedies for a node that `init` or `join` has made. Its operator has set no flag of the store, and the node's login may
// change little in etcd, so these remedies name commands of flannelette.

import { type Command, FIRST_HOST, onHost, placeholder, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { withNetworkSet } from '../../config/network-set-remedy.ts'
import type { SetupRole } from './setup-role.ts'

/** Why the store that `init` runs does not serve a node. */
export type StoreFault = 'unreachable' | 'login' | 'certificate' | 'no-leader' | 'full'

const ADDRESS = placeholder('ADDRESS')
const NAME = placeholder('NAME')
const TOKEN = placeholder('TOKEN')

/** Other hosts reach a member only through the gate of its keeper. */
export const STORE_STATUS = sh`systemctl status flannelette-etcd flannelette-etcd-keeper`

export const CHECK_KEEPER = step(
  'Check the service that manages the logins of hosts.',
  sh`systemctl status flannelette-etcd-keeper`,
  FIRST_HOST,
)

const REPEAT_INIT = step('Run init again to restore what is missing.', sh`flannelette init`)

const FOLLOW_FIRST_HOST = step(
  'If the first host has a new address, and its pings do not reach this host, join it at that address.',
  sh`flannelette join ${ADDRESS}`,
)

const NO_LEADER = steps(
  step('List the members of the store.', sh`flannelette nodes`),
  step('More than half of the members must be running. Check the store on each member.', STORE_STATUS),
)

const FULL = steps(
  'On the first host, export the variables in /var/lib/flannelette-etcd/etcdctl.env, then compact and defragment the store with etcdctl.',
  step('Clear the alarm in the same shell.', sh`etcdctl alarm disarm`, FIRST_HOST),
)

export const REPLACE_FIRST_HOST = steps(
  step(
    'If the first host is lost and you have a backup, restore it, on a member of the store if one is left.',
    sh`flannelette init --restore ${placeholder('BACKUP')}`,
  ),
  step(
    'If it is lost and you have no backup, start a new store on one node that all others can reach. The command prints a join command for the other nodes.',
    sh`flannelette init --same-host`,
  ),
)

export const WHAT_A_BACKUP_ADDS = step(
  'Back up the config, logins and members. Without a backup, all nodes must join again if this host is lost.',
  sh`flannelette backup ${placeholder('FILE')}`,
)

export const RUNS_ANOTHER_STORE = 'runs another store, not the one that this node has joined'

export const ON_FIRST_HOST = steps('Run this command on the first host.', REPLACE_FIRST_HOST)

export const STORE_REMEDIES: Readonly<Record<'first' | 'joined', Readonly<Record<StoreFault, Remedy>>>> = {
  first: {
    unreachable: steps(
      step('Check that the store is running on this host.', STORE_STATUS),
      step('If it is stopped, start it.', sh`systemctl start flannelette-etcd flannelette-etcd-keeper`),
      'If init was interrupted, run the same init command again.',
    ),
    login: REPEAT_INIT,
    certificate: REPEAT_INIT,
    'no-leader': NO_LEADER,
    full: FULL,
  },
  joined: {
    unreachable: steps(
      FOLLOW_FIRST_HOST,
      step('Otherwise, check that the store is running.', STORE_STATUS, FIRST_HOST),
      REPLACE_FIRST_HOST,
    ),
    login: steps(
      step('To bring this host back, print a join command.', sh`flannelette token`, FIRST_HOST),
      'Then run that command on this host, which keeps its subnet if that is still free.',
      step('Or take this host out of the network.', sh`flannelette leave`),
    ),
    certificate: FOLLOW_FIRST_HOST,
    'no-leader': NO_LEADER,
    full: FULL,
  },
}

/** For a node whose certificate or key is damaged, as after a kill between their writes. */
export const WRITE_TLS_FILES: Readonly<Record<'first' | 'joined', Remedy>> = {
  first: step(
    'Run init again to rewrite these files. If init was interrupted, use the same flags.',
    sh`flannelette init`,
  ),
  joined: step(
    'Join again to rewrite these files. If join was interrupted, use the same flags.',
    sh`flannelette join ${ADDRESS} --token ${TOKEN}`,
  ),
}

export const REMOVE_NODE = steps(
  step('Find the node that does not answer.', sh`flannelette nodes`),
  step('If that node is gone for good, remove it to free its lease.', sh`flannelette remove-node ${NAME}`, FIRST_HOST),
)

/** Returns the command that changes an option of the node, and keeps its subnet. Each flag and value is one word. */
export function repeatedSetup(role: SetupRole, ...flags: readonly (string | Command)[]): Command {
  if (role === 'external') return sh`flannelette init --etcd-endpoints ${placeholder('URLS')} ${flags}`
  return role === 'first' ? sh`flannelette init ${flags}` : sh`flannelette join ${flags}`
}

/** Returns the step that sets the public address of another node, whose role is not known. */
export function setPeerPublicIp(sentence: string, host = 'that node'): Remedy {
  return steps(
    step(sentence, sh`flannelette join --public-ip ${ADDRESS}`, host),
    'If that node is the first host, use init instead of join.',
  )
}

/** Returns the step that makes a node the hub. Without a role, the store may not be etcd. */
export function setHub(sentence: string, node: string | undefined, role: SetupRole | undefined): Remedy {
  const assignment = node === undefined ? sh`Backend.Hub=${placeholder('NODE')}` : `Backend.Hub=${node}`
  if (role === undefined) return withNetworkSet(sentence, assignment)
  return step(sentence, sh`flannelette network set ${assignment}`, role === 'joined' ? FIRST_HOST : undefined)
}

/** Returns the command that takes a node to the store at an address or `ADDRESS:PORT`. */
export function rejoinCommand(store: string): Command {
  return sh`flannelette join ${store} --token ${TOKEN} --same-host`
}

/** For a network with two stores that both work. Each is given as `rejoinCommand` takes it. */
export function keepEitherStore(own: string, other: string): Remedy {
  const keptHost = 'the first host of the store that you keep'
  return steps(
    step('Choose the store to keep, and get its token.', sh`flannelette token`, keptHost),
    step('To keep this store, move the other nodes to it.', rejoinCommand(own), 'each node of the other store'),
    step('Or, to keep the other store, move these nodes to it.', rejoinCommand(other), 'each node of this store'),
    'Move the first host of the abandoned store last. All nodes keep their subnets and containers.',
  )
}

/** For a node whose first host has a new store. */
export function joinNewStore(endpoint: string): Remedy {
  return steps(
    step('If you have made that host the new first host, get a token.', sh`flannelette token`, FIRST_HOST),
    step(
      'Then join the new store. This node keeps its subnet and its containers.',
      rejoinCommand(new URL(endpoint).host),
    ),
  )
}

/** For a first host whose published address does not lead to it. */
export const PUBLISH_STORE_ADDRESS = onHost(
  FIRST_HOST,
  steps(
    step('Select the interface that the other nodes can reach.', repeatedSetup('first', '--iface', NAME)),
    step('Or, behind NAT, publish the public address.', repeatedSetup('first', '--public-ip', ADDRESS)),
  ),
)

/** Returns the advice to move a node to another interface. It is an alternative, so it follows another step. */
export function chooseAnotherInterface(role: SetupRole | null = null): Remedy {
  if (role === null) return 'Or restart the daemon with a different --iface.'
  return step('Or move the node to a different interface.', repeatedSetup(role, '--iface', NAME))
}
