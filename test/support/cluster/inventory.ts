// What the nodes and the API server of the test cluster hold, as lines that can be compared: the tests look for leftovers in
// them. What belongs to containerd, the kubelet or kube-proxy is left out.
import { shellWord } from '../../../src/base/text.ts'
import { NODES, type NodeName } from './addresses.ts'
import type { Cluster } from './cluster.ts'
import { SHARED_FOLDERS } from './images.ts'

const FOREIGN_FOLDERS = ['/run/containerd', '/run/netns', '/run/mount', '/var/lib/containerd', '/var/lib/kubelet']
const PRUNE = [...FOREIGN_FOLDERS, ...SHARED_FOLDERS].map((path) => `-path ${shellWord(path)} -prune -o`).join(' ')

const QUESTIONS: Readonly<Record<string, string>> = {
  device: 'ls /sys/class/net',
  address: "ip -oneline address show scope global | awk '{ print $2, $4 }'",
  route: 'ip -4 route show table all; ip -6 route show table all',
  policy: 'ip -4 rule; ip -6 rule',
  neighbour: 'ip neighbour show nud permanent',
  qdisc: 'tc qdisc show',
  // A built-in chain has a policy in place of the dash.
  iptables:
    "for save in ip{,6}tables-{nft,legacy}-save; do $save 2>/dev/null; done | grep -E '^(-A|:[^ ]+ - )' | grep -v KUBE-",
  // The line above lists the tables of iptables.
  nftables: `nft list tables | grep -vE ' ip6? (filter|nat|mangle|raw|kube-proxy)$' |
    while read -r _ family name; do nft --stateless list table "$family" "$name"; done`,
  file: `find /etc/cni /opt /run /var/lib ${PRUNE} -print`,
  process: "ps -eo args | grep -E '/opt/(flannelett[e]|cni/bi[n])|^flannelett[e]'",
}

/** Returns lines such as `device cni0` and `file /run/flannel/subnet.env`. */
export async function nodeInventory(cluster: Cluster, node: NodeName): Promise<string[]> {
  const script = Object.entries(QUESTIONS).map(([kind, question]) => `{ ${question}; } | sed 's/^\\s*/${kind} /'`)
  return linesOf(await cluster.on(node, ['bash', '-c', script.join('\n')]))
}

/** Returns the lines of both nodes, and those of the objects and Nodes in the API server. */
export async function clusterInventory(cluster: Cluster): Promise<string[]> {
  const kinds = 'namespaces,daemonsets,configmaps,secrets,serviceaccounts,roles,clusterroles,clusterrolebindings'
  const objects = linesOf(await cluster.kubectl(['get', kinds, '--all-namespaces', '--output=name']))
  // The control plane creates some of its own objects after the start.
  const lines = objects.filter((name) => name.includes('flannel'))
  for (const node of NODES) {
    const { metadata, status } = JSON.parse(await cluster.read(`/api/v1/nodes/${node}`))
    const own = [
      ...Object.keys(metadata.annotations ?? {}).map((name) => `annotation ${name}`),
      ...Object.keys(metadata.labels).map((name) => `label ${name}`),
      ...status.conditions.map(({ type }: { type: string }) => `condition ${type}`),
      ...(await nodeInventory(cluster, node)),
    ]
    lines.push(...own.map((line) => `${node}: ${line}`))
  }
  return lines
}

function linesOf(text: string): string[] {
  return text.split('\n').filter(Boolean)
}
