// What one node can tell about ARP and neighbour discovery on its links.
import {
  arpIgnoredFault,
  arpOffFault,
  staticMacOf,
  staticNeighbourFault,
  wrongNeighbourFault,
} from '../../host/faults/neighbours.ts'
import { addressTwiceFault } from '../../host/faults/pod-addresses.ts'
import type { RuleMatch } from '../../host/firewall/verdict/rule-terms.ts'
import { describeRule } from '../../host/firewall/verdict/ruleset.ts'
import { neighbourEntry } from '../../host/links.ts'
import type { ImaginedPacket } from './packet.ts'
import type { PacketPath } from './path.ts'
import { podWith } from './pods.ts'
import type { Departure, Stack } from './stack.ts'

/** Checks that the node and its next hop can learn each other's MAC. Entries that they have may still work for a while. */
export function checkNextHop(path: PacketPath, { stack, packet, link, nextHop }: Departure): void {
  const { ifname: device, flags } = link
  if (!flags.includes('BROADCAST')) return
  const record = path.at(stack.name, 'neighbour', 'wrong-mac')
  const podMac = podWith(stack, nextHop)?.podLink?.address
  // Some underlays work without ARP, but the bridge of pods does not.
  const doubt = podMac === undefined ? 'suspect' : 'mayDrop'
  const arpOff = arpOffFault(link)
  record.fault(doubt, arpOff)
  if (arpOff !== null) return
  if (packet.family === 'ipv4') record.fault(doubt, arpIgnoredFault(stack, device))
  checkArpRules(path, stack, packet)
  // The entry may be that of either pod.
  if (addressTwiceFault(stack, nextHop) !== null) return
  // The kernel corrects a dynamic entry after some lost packets.
  const isStatic = staticMacOf(stack, device, nextHop) !== undefined
  if (podMac === undefined) record.fault('suspect', staticNeighbourFault(stack, device, nextHop))
  else record.fault(isStatic ? 'drop' : 'mayDrop', wrongNeighbourFault(stack, device, nextHop, podMac))
  if (neighbourEntry(stack, device, nextHop)?.state?.some((state) => ['FAILED', 'INCOMPLETE'].includes(state))) {
    const text = `${nextHop} did not answer the last ${packet.family === 'ipv4' ? 'ARP request' : 'solicitation'}`
    record.mayDrop(`${text} on ${device}`, { remedy: 'check that it exists and is up', isSymptom: true })
  }
}

/** The verdict of a firewall is known for IP packets only, so this names the first rule that drops any ARP. */
export function checkArpRules(path: PacketPath, stack: Stack, { family }: ImaginedPacket): void {
  if (family !== 'ipv4') return
  for (const { name, rules, policy } of stack.ruleset.chains) {
    const isOfArp = name.table.startsWith('arp ')
    const names = rules.map((rule) => rule.name)
    if (policy === 'drop') names.push({ ...name, position: null, text: 'policy drop', actions: ['drop'] })
    const rule = names.find(
      ({ actions, matches }) => actions?.includes('drop') && (isOfArp || matches?.some(selectsArp)),
    )
    if (rule === undefined) continue
    const remedy = 'change that rule so that it spares the ARP of pods and nodes'
    path.at(stack.name, 'neighbour').suspect(`${describeRule(rule)} may drop ARP`, { remedy })
    return
  }
}

function selectsArp({ field, op, values }: RuleMatch): boolean {
  return field === 'arp' || (field === 'etherType' && op !== '!=' && values.includes('arp'))
}
