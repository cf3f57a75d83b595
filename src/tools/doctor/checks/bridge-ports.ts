// Checks the veth pair of each pod of this node.
import { formatPrefix } from '../../../../dataplane/index.ts'
import { linkSetCommand } from '../../../base/shell-command.ts'
import { portFault } from '../../../host/faults/ports.ts'
import { type PodPort, podAddressIn } from '../../../host/pod-ports.ts'
import { hasCarrier } from '../../../host/underlay/topology.ts'
import { error, type Finding, ok, warning } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'
import { ownSubnets, podBridges } from './pod-bridges.ts'

export function bridgePorts(facts: Facts): Finding[] {
  if (facts.unread.links || ownSubnets(facts).length === 0) return []
  const findings = facts.podPorts.flatMap((pod) => {
    const finding = checkPort(pod, facts)
    return finding === null ? [] : [{ ...finding, device: pod.port.ifname }]
  })
  return findings.length > 0 ? findings : [ok('no veth of a pod is down or off its bridge')]
}

function checkPort(pod: PodPort, facts: Facts): Finding | null {
  const { port, podLink } = pod
  const [address] = ownSubnets(facts).flatMap((subnet) => podAddressIn(formatPrefix(subnet), pod) ?? [])
  const isOnPodBridge = podBridges(facts).some(({ ifname }) => ifname === port.master)
  if (address === undefined && !isOnPodBridge) return checkUnknownPort(pod)
  const fault = portFault(port, address, facts.links)
  // A pod without an address may be starting.
  if (fault !== null) return (address === undefined ? warning : error)(fault.cause, fault.remedy)
  if (podLink === undefined || podLink.mtu <= port.mtu) return null
  const message = `the veth ${port.ifname} has MTU ${port.mtu} and its pod ${podLink.mtu}: large packets of that pod are lost`
  const fitsOverlay = podLink.mtu <= (facts.view.status?.node?.mtu ?? 0)
  return error(message, fitsOverlay ? linkSetCommand(port.ifname, 'mtu', podLink.mtu) : 'create the pod again')
}

/** CNI plugins and container engines name their ports `veth…`. Such a port may be of another network, so it gets no command. */
function checkUnknownPort({ port, podLink }: PodPort): Finding | null {
  const isDetached = port.master === undefined && hasCarrier(port)
  if (podLink !== undefined || !isDetached || !port.ifname.startsWith('veth')) return null
  const message = `${port.ifname} is on no bridge: if it belongs to a pod, that pod is cut off`
  return warning(message, 'run doctor as root on the host itself, where it can read the addresses of pods')
}
