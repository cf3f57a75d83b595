// Which address a node takes, and which its member of the store. In each table the first case that applies decides.
//
// - An address that works is kept, because peers send to it.
// - A route alone never moves a node out of a VPN, or out of a network that flags have chosen. While a VPN is down, the default
//   route leads to its addresses too, and the tunnel would leave the host in the clear.
// - Any other node fails over to the next default route, and fails back when its primary uplink returns.

/** How long a running node or member waits before it takes another address, milliseconds. */
export const MOVE_DELAY_MS = 5000

type Cases<Situation, Action> = readonly (readonly [action: Action, applies: (situation: Situation) => boolean])[]

export interface NodeSituation {
  /** True if the state directory has no earlier address. */
  readonly isNew: boolean
  readonly isRunning: boolean
  /** True if flags or an annotation select the interface. */
  readonly hasFlags: boolean
  /** Compared with those of the last choice. A stored choice may lack them. */
  readonly flags: 'same' | 'changed' | 'unknown'
  readonly wasInVpn: boolean
  /** What selects a usable interface now. `no-route`: nothing does, because `--iface-can-reach` finds no route. */
  readonly selectedBy: 'name' | 'route' | 'no-route' | 'nothing'
  /** True if the selected interface is the node's last one, or has taken its place in the same network. */
  readonly isSameNetwork: boolean
  /** True if the selected interface reaches the address of `--iface-can-reach` without a router. */
  readonly isTargetOnLink: boolean
  /** True if an interface that is up has the address of the node's lease. */
  readonly hasLeaseAddress: boolean
  /** True if the node has failed over, and the uplink that it left has its address or the best default route again. */
  readonly isPrimaryBack: boolean
}

/** `stay`: the node takes any address of its last interface, and waits while there is none. */
export type NodeAction = 'keep' | 'select' | 'fail-over' | 'fail-back' | 'stay' | 'refuse'

const NODE_CASES: Cases<NodeSituation, NodeAction> = [
  ['fail-back', (node) => node.isPrimaryBack && !node.hasFlags],
  // Flags move a node only at its start. A running node follows its address, also to a renamed interface.
  ['keep', (node) => node.hasLeaseAddress && (node.isRunning || !node.hasFlags)],
  // A guard route hides the default route while a VPN is down.
  ['stay', (node) => node.selectedBy === 'no-route' && !node.isNew && node.flags !== 'changed'],
  ['refuse', (node) => node.selectedBy === 'no-route' || node.selectedBy === 'nothing'],
  ['select', (node) => node.isNew || node.isSameNetwork],
  // The operator has asked for the move.
  ['select', (node) => node.selectedBy === 'name' || node.flags === 'changed'],
  // Without recorded flags, only the address at which the host has joined shows which network is meant.
  ['select', (node) => node.flags === 'unknown' && node.isTargetOnLink],
  ['fail-over', (node) => !node.hasFlags && !node.wasInVpn],
]

export function nodeAction(node: NodeSituation): NodeAction {
  return NODE_CASES.find(([, applies]) => applies(node))?.[0] ?? 'stay'
}

export interface MemberSituation {
  /** The member's address on this host. `just-lost`: for less than {@link MOVE_DELAY_MS}. */
  readonly address: 'present' | 'just-lost' | 'lost'
  /** The address that the member left when it failed over with its node; `none` if it has not failed over. */
  readonly primary: 'none' | 'lost' | 'present'
  /** True if the node has its address, and has not failed over. */
  readonly isNodeOnPrimary: boolean
  /** True if the operator has put member and node on different interfaces. */
  readonly hasOwnInterface: boolean
  readonly hasPublicIp: boolean
}

export type MemberAction = 'keep' | 'fail-back' | 'own-interface' | 'public-ip' | 'follow-node'

const MEMBER_CASES: Cases<MemberSituation, MemberAction> = [
  ['fail-back', (member) => member.primary === 'present'],
  // The primary uplink has returned with another address, or the operator has named an interface.
  ['follow-node', (member) => member.primary === 'lost' && member.isNodeOnPrimary && !member.hasPublicIp],
  ['keep', (member) => member.address !== 'lost'],
  ['own-interface', (member) => member.hasOwnInterface],
  ['public-ip', (member) => member.hasPublicIp],
]

export function memberAction(member: MemberSituation): MemberAction {
  return MEMBER_CASES.find(([, applies]) => applies(member))?.[0] ?? 'follow-node'
}
