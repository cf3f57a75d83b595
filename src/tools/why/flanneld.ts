// On a node of flanneld, the kernel's entries may disagree with the leases. The packet is then lost although no table drops it.
import { type BlockedAt, findingsThatBlock } from '../node/node-view.ts'
import type { DropCause } from './hops/hop.ts'
import { isInOwnSubnet } from './leases.ts'
import type { PacketPath } from './path.ts'
import type { Stack } from './stack.ts'

/** The step of a decision whose text is the whole cause. */
export const FLANNELD_STEP = 'flanneld'

const CAUSES: Readonly<Record<BlockedAt, DropCause>> = {
  device: 'link-down',
  route: 'unroutable',
  neighbour: 'no-neighbour',
  fdb: 'no-fdb-entry',
  lease: 'other',
  mac: 'other',
}

/** Drops the packet if a fault at one of these places, or at any without a list, cuts this node off from the address. */
export function checkFlanneld(path: PacketPath, stack: Stack, address: string, places?: readonly BlockedAt[]): void {
  const found = findingsThatBlock(stack.view?.flanneld, address).find(
    ({ blocks }) => places?.includes(blocks!.at) ?? true,
  )
  if (found === undefined || isInOwnSubnet(stack, address)) return
  path.at(stack.name, FLANNELD_STEP, CAUSES[found.blocks!.at]).drop(found.message, { remedy: found.remedy ?? '' })
}
