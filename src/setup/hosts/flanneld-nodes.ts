// `flannelette nodes --flanneld`: the nodes in the view of a node of flanneld, and whether each answers.
import { parseIpAddress, parseIpPrefix, type UnderlayAddress } from '../../../dataplane/index.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import type { Report } from '../changes/report.ts'
import type { NodeRow } from './node-table.ts'
import { askAddresses } from './responses.ts'

interface KnownNode {
  readonly subnet: string
  readonly ipv6Subnet?: string | null
  readonly publicIp: string
  readonly nodeName?: string
}

export async function readFlanneldNodes(status: DaemonStatus, report: Report): Promise<NodeRow[]> {
  const { lease, peers, leftOut, store } = status
  if (!store.reachable) report.warn(`only the nodes in the kernel's tables are listed: ${store.why}`)
  const nodes: KnownNode[] = [...(lease === null ? [] : [lease]), ...peers, ...leftOut]
  const hasTunnel = backendOf(status).carrier === 'tunnel'
  const hostOf = (node: KnownNode): UnderlayAddress => parseIpAddress(node.publicIp)!
  const targetOf = (node: KnownNode): UnderlayAddress =>
    hasTunnel ? parseIpPrefix(node.subnet)!.address : hostOf(node)
  const answers = await askAddresses(nodes.flatMap((node) => [targetOf(node), hostOf(node)]))
  return nodes.map((node) => ({
    name: node.nodeName ?? null,
    address: node.publicIp,
    subnet: node.subnet,
    ipv6Subnet: node.ipv6Subnet ?? null,
    answers: answers.get(targetOf(node)) ?? null,
    hostAnswers: node !== lease && node.publicIp === lease?.publicIp ? null : (answers.get(hostOf(node)) ?? null),
    admitted: null,
    hasInvitation: false,
    isMember: null,
    isThisHost: node === lease,
  }))
}
