// Reads what may explain a failed connection: the answer of `why`, and the filters inside its pods.
import { memoizeByObject } from '../../../base/memoize.ts'
import { attempt } from '../../../host/command.ts'
import { globalAddresses, linkNamed } from '../../../host/links.ts'
import { inPodNamespace } from '../../../host/pod-namespaces.ts'
import type { Decision } from '../../why/path.ts'
import { askStack, nodeStack, packetOf } from '../../why/question.ts'
import { causeOfFailure } from '../../why/verdict.ts'
import type { TestedNode, TestedPod } from './plan.ts'
import type { FailureEvidence, TriedConnection } from './verdict.ts'

/** Listing legacy tables that do not exist would load their module. */
const LIST_FILTERS = `nft list ruleset || { iptables-nft-save; ip6tables-nft-save; }; tc qdisc show
for ip in ip ip6; do grep -qs . /proc/net/"$ip"_tables_names && "$ip"tables-legacy-save; done`
/** A VPN client or a service mesh has such rules. Kata Containers passes all frames to its virtual machine by a qdisc. */
const FILTER = /\b(drop|reject|redirect|tproxy|queue|nfqueue)\b|^qdisc (ingress|clsact)/im

const stackFor = memoizeByObject((node: TestedNode) => nodeStack(node.view, node))

const hasFilter = memoizeByObject(async ({ netns }: TestedPod): Promise<boolean> => {
  const { stdout } = await attempt(inPodNamespace(netns, ['sh', '-c', LIST_FILTERS]))
  return FILTER.test(stdout)
})

/** Never rejects: the connection has failed, whether or not its cause can be read. */
export async function readFailureEvidence(
  node: TestedNode,
  tried: TriedConnection,
): Promise<Omit<FailureEvidence, 'counters'>> {
  const obstacle = await findObstacle(node, tried).catch(() => null)
  if (obstacle?.result === 'stopped') return { obstacle, hasPodFilter: false }
  const pods = [tried.client, tried.server].filter((pod) => pod !== undefined)
  const filters = await Promise.all(pods.map((pod) => hasFilter(pod).catch(() => false)))
  return { obstacle, hasPodFilter: filters.includes(true) }
}

async function findObstacle(node: TestedNode, tried: TriedConnection): Promise<Decision | null> {
  const { destination, port, server, peer } = tried
  const source = tried.source ?? server?.gateway ?? globalAddresses(linkNamed(node, peer?.tunnel.device))[0]?.local
  if (source === undefined) return null
  const stack = await stackFor(node)
  const cause = causeOfFailure(await askStack(stack, packetOf(source, destination, { tcp: port })))
  return cause?.isSymptom ? null : cause
}
