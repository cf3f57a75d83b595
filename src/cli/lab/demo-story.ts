// What the demo says about its lab and about one real packet, in words for a newcomer.
import { formatPrefix, IPV4_OVERHEAD_BYTES, ipv4 } from '../../../dataplane/index.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { table } from '../../base/table.ts'
import type { Terminal } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import type { LabReport } from '../../lab/lab.ts'
import { LAB_DEFAULTS } from '../../lab/plan.ts'
import { summarizePacket } from '../../tools/capture/packet-summary.ts'
import type { Journey } from '../../tools/trace/journey/journey.ts'
import { type AddressNames, stepsOfKind } from '../../tools/trace/packet-trace.ts'
import { elapsedText } from '../../tools/trace/view/step-rows.ts'
import { aliasLine } from './output.ts'

export function hostsText({ hosts, pods }: LabReport, terminal: Terminal): string {
  const rows = hosts.map(({ name, underlayAddress, subnet, status }) => [
    name,
    underlayAddress,
    subnet,
    pods.flatMap((pod) => (pod.host === name ? [pod.name] : [])).join(', '),
    status?.dataplane === 'kernel' ? "the kernel's VXLAN" : 'flannelette',
  ])
  return table(['HOST', 'ADDRESS', 'SUBNET', { title: 'PODS', drop: 1 }, 'TUNNEL'], rows, terminal)
}

/** Returns the path of a delivered packet as numbered sentences; `null` if its trace lacks a part. */
export function pathText(journey: Journey, names: AddressNames, terminal: Terminal): string | null {
  const [sent, received] = journey.traces
  const packet = summarizePacket(sent.inner)
  const entry = stepsOfKind(sent.steps, 'lookup')[0]?.entry
  if (!packet || !sent.inner || !entry || !received || journey.verdict !== 'delivered') return null
  const from = sent.node
  const to = received.node
  const [sender, receiver] = [packet.source, packet.destination].map((address) => names.get(address) ?? address)
  const innerBytes = sent.inner.length
  const addedBytes = IPV4_OVERHEAD_BYTES[from.encapsulation]
  const { buffer, byteOffset } = sent.inner.bytes
  const ttl = ipv4.getTtl(new DataView(buffer), byteOffset)
  const elapsed = elapsedText(received.steps.at(-1)!.timeNs - sent.timeNs)
  const sentences = [
    `${sender} sends ${innerBytes} bytes from ${packet.source} to ${packet.destination}. The network between the hosts has no route for such addresses.`,
    `${from.name} routes the packet to the device ${from.device}, where flannelette reads it. Its TTL is ${ttl}: the pod sent ${ttl + 1}, and ${from.name} routed it once.`,
    `A lease says that ${to.name} holds the subnet ${formatPrefix(entry.prefix)}.`,
    [
      `Wrapped for ${to.name}: ${innerBytes} + ${addedBytes} = ${innerBytes + addedBytes} bytes.`,
      `IP to ${to.underlayAddress} [ UDP ${to.port} [ VXLAN ${from.vni} [ Ethernet [ the ping ] ] ] ]`,
    ],
    `${to.name} checks that ${packet.source} belongs to ${from.name}, takes the wrapping off, and passes the packet on to ${receiver}. From host to host this took ${elapsed}.`,
  ]
  return sentences.map((sentence, index) => paragraph(sentence, terminal, `${index + 1}. `)).join('')
}

/** Three commands for a second terminal, each with what it shows. */
export function thingsToTry({ name }: LabReport, alias = aliasLine()): string {
  const lab = name === LAB_DEFAULTS.name ? [] : ['--name', name]
  const line = (purpose: string, ...words: string[]) =>
    `  ${shellCommand('flannelette', ...words, ...lab).padEnd(48)} # ${purpose}\n`
  return (
    alias +
    line('break the network', 'lab', 'fault', 'firewall', 'host3') +
    line('find the cause', 'why', 'pod1.1', 'pod3.1') +
    line('repair it', 'lab', 'heal')
  )
}
