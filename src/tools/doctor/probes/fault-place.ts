// The part of this host at which `why` has found the cause of a failed connection.
import { linkNamed } from '../../../host/links.ts'
import { isBridge } from '../../../host/pod-bridge.ts'
import type { FaultPlace } from '../../node/finding.ts'
import type { Decision } from '../../why/path.ts'
import type { ConnectionFault } from '../connection.ts'
import type { TestedNode } from './plan.ts'

const PLACES_OF_STEPS: Readonly<Record<string, FaultPlace>> = {
  firewall: 'firewall',
  nat: 'firewall',
  route: 'route',
  fdb: 'fdb',
}

export function locateFault(node: TestedNode, obstacle: Decision | null): Pick<ConnectionFault, 'place' | 'device'> {
  if (obstacle === null) return {}
  const { step, device } = obstacle
  return { device, place: PLACES_OF_STEPS[step] ?? placeOfDevice(node, obstacle) }
}

function placeOfDevice(node: TestedNode, { step, device }: Decision): FaultPlace | undefined {
  const link = linkNamed(node, device)
  const own = node.view.status?.node
  if (link === undefined) return undefined
  if (device === own?.underlayInterface) return 'nic'
  if (device === own?.device || device === own?.ipv6Device?.device) return step === 'neighbour' ? 'arp' : 'tunnel'
  if (isBridge(link)) return 'bridge'
  return link.linkinfo?.info_kind === 'veth' ? 'veth' : undefined
}
