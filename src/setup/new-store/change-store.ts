// `flannelette join --same-host` with the token of another store: takes a node there with its subnet and its containers.

import { sanitize } from '../../base/text.ts'
import { type RouteInfo, showJson } from '../../host/ip.ts'
import { interfaceWith } from '../../host/underlay/own-address.ts'
import { identityInWords, type Lease, nameOf } from '../../model/lease/lease.ts'
import { KnownMembers } from '../../model/state/store-members.ts'
import type { SetupRole } from '../../model/status/setup-role.ts'
import { setupError } from '../changes/record.ts'
import type { HostSetup, ReadyNode } from '../node/host-setup.ts'
import { followStoreAddress } from '../node/new-address.ts'
import { clientOptions, type NodeAccess } from '../store/etcd/client.ts'
import { acceptConfig, type ConfigWrite, copyLeases, readConfigWrite } from '../store/network/carry-over.ts'
import { type NewStore, planStoreChange, type RememberedNetwork, refuseUnfitStore } from './plan.ts'
import { readNewStore, readRememberedNetwork } from './read-networks.ts'

/** @throws FlanneletteError `setup-failed`, and those of the store; the node then keeps its previous store */
export async function changeStore(setup: HostSetup, access: NodeAccess): Promise<ReadyNode> {
  const { report, flags } = setup.request
  const { stateDirectory } = setup.options.run
  const login = clientOptions(access)
  const config = await readConfigWrite(login)
  const store = await readNewStore(access, config.text)
  const remembered = await readRememberedNetwork(stateDirectory, store.first?.lease ?? null)
  // A store that must be created again would lose the other corrections, so that advice comes first.
  refuseUnfitStore(remembered, store)
  // The underlay is next: at its earlier address the plan recognises the first host, and can name its subnet.
  if (flags.iface === undefined) await refuseOtherUnderlay(remembered, store)
  const { peers, warnings } = planStoreChange(remembered, store)
  await setup.check(config.text)

  // Once the store has these leases, a repetition of the command gives no advice.
  for (const warning of warnings) report.warn(warning)
  await copyLeases(peers, stateDirectory, login, report)
  followStoreAddress(setup.options, access.endpoints[0]!)
  const node = await restartWithStore(setup, access, config, 'joined')
  report.changed(`changed to the new store with the subnet ${nameOf(remembered.own)}`)
  return node
}

/** A first host that was set up again without its `--iface` would draw the traffic of pods out of a VPN. */
async function refuseOtherUnderlay({ own, first, peers }: RememberedNetwork, store: NewStore): Promise<void> {
  const peer = first ?? peers[0]
  if (store.first === null) return
  const before = peer === undefined ? interfaceWith(identityInWords(own.attributes)) : await interfaceTo(peer)
  const now = await interfaceTo(store.first.lease)
  if (before === undefined || now === undefined || before === now) return
  const address = identityInWords(store.first.lease.attributes)
  throw setupError(
    `the network runs over ${sanitize(before)}, and the first host now has ${address}, which is behind ${sanitize(now)}`,
    `if that is intended, add --iface ${sanitize(now)}; otherwise name the interface of the network on the first host: flannelette init --iface NAME`,
  )
}

async function interfaceTo({ attributes }: Lease): Promise<string | undefined> {
  // `ip` fails where there is no route.
  const [route] = await showJson<RouteInfo>('ip', ['route', 'get', identityInWords(attributes)]).catch(() => [])
  return route?.dev
}

/** Restarts the node with another store, and in the role that it has there. */
export async function restartWithStore(
  setup: HostSetup,
  access: NodeAccess,
  config: ConfigWrite,
  role: SetupRole,
): Promise<ReadyNode> {
  const { stateDirectory } = setup.options.run
  const members = new KnownMembers(stateDirectory)
  const previous = members.read().members
  const previousRole = setup.record.kind.role
  try {
    setup.record.changeRole(role)
    setup.useStore(access)
    // Surviving members of the old store would make the running daemon write both files again.
    await setup.stopNode()
    members.write({ members: access.endpoints })
    acceptConfig(config, stateDirectory)
    return await setup.startNode()
  } catch (error) {
    setup.record.changeRole(previousRole)
    members.write({ members: previous })
    throw error
  }
}
