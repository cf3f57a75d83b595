// The finding for a crashed flannel pod. Its log is outside text: it is quoted, and only selects among the remedies here.
import { pathOperand, shellCommand } from '../../base/shell-command.ts'
import type { PodCrash } from '../../model/instances/pod-log.ts'
import { commandsOf } from '../../model/status/launch.ts'
import { error, type Finding } from './finding.ts'

/** By the messages of flanneld's main.go and pkg/subnet/kube. The first match counts. */
const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [
    /pod cidr not assigned/,
    'give the Node a podCIDR: start kube-controller-manager with --allocate-node-cidrs=true, and with a --cluster-cidr that equals Network in net-conf.json and has room for all Nodes',
  ],
  [/doesn't contain .* IPv6 PodCIDR/, "set IPv6Network in net-conf.json to the cluster's --cluster-cidr for IPv6"],
  [
    /doesn't contain .* PodCIDR/,
    "set Network in net-conf.json of the ConfigMap kube-flannel-cfg to the cluster's --cluster-cidr",
  ],
  [/br_netfilter/, 'load the module with modprobe br_netfilter, and list it in /etc/modules-load.d'],
  [/Failed to find (any valid )?interface/, 'start flanneld with --iface NAME of the interface between the nodes'],
  [/parsing subnet config|read net conf|fetching backend/, 'correct net-conf.json in the ConfigMap kube-flannel-cfg'],
  [
    /forbidden|Unauthorized/,
    "apply the ServiceAccount, ClusterRole and ClusterRoleBinding of flannel's manifest again",
  ],
  [
    /dial tcp|contacting kube-api|nodeController to sync/,
    'check that kube-proxy runs on this node, and that the node reaches the API server',
  ],
  [/address already in use/, 'stop the program, or delete the device, that holds the port'],
  [/operation not supported/, 'load the kernel module of the backend, for example with modprobe vxlan'],
]

export function crashFinding({ program, namespace, pod, file, lastError }: PodCrash): Finding {
  const known = program === 'flanneld' ? REMEDIES.find(([pattern]) => pattern.test(lastError))?.[1] : undefined
  const { restart } = commandsOf({ by: 'kubernetes', namespace, pod })
  const readLog = `correct that error; the whole log: ${shellCommand('cat', '-v', pathOperand(file))}`
  const message = `${program} fails in the pod ${namespace}/${pod}; its last error is "${lastError}"`
  return error(message, known === undefined ? readLog : `${known}; then ${restart}`)
}
