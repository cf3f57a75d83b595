// The roles in which `init` and `join` make a node.

export const SETUP_ROLES = ['first', 'joined', 'external'] as const

/** `first` runs the network's etcd, `joined` came with a token, `external` uses an etcd of the operator. */
export type SetupRole = (typeof SETUP_ROLES)[number]
