// The finding for a crashed flannel pod. Its log is outside text: it is quoted, and only selects among the remedies here.

import { placeholder, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { pathOperand } from '../../base/shell-command.ts'
import type { PodCrash } from '../../model/instances/pod-log.ts'
import { launchStep } from '../../model/status/launch.ts'
import { error, type Finding } from './finding.ts'

/** By the messages of flanneld's main.go and pkg/subnet/kube. The first match counts. */
const REMEDIES: readonly (readonly [RegExp, Remedy])[] = [
  [
    /pod cidr not assigned/,
    'The Node needs a podCIDR. Start kube-controller-manager with --allocate-node-cidrs=true and a --cluster-cidr. That range must equal Network in net-conf.json, and have room for all Nodes.',
  ],
  [/doesn't contain .* IPv6 PodCIDR/, "Set IPv6Network in net-conf.json to the cluster's --cluster-cidr for IPv6."],
  [
    /doesn't contain .* PodCIDR/,
    "In the ConfigMap kube-flannel-cfg, set Network in net-conf.json to the cluster's --cluster-cidr.",
  ],
  [/br_netfilter/, step('Load the kernel module.', sh`modprobe br_netfilter`)],
  [
    /Failed to find (any valid )?interface/,
    'Start flanneld with --iface, and name the interface that connects the nodes.',
  ],
  [/parsing subnet config|read net conf|fetching backend/, 'Correct net-conf.json in the ConfigMap kube-flannel-cfg.'],
  [
    /forbidden|Unauthorized/,
    "Apply the ServiceAccount, ClusterRole and ClusterRoleBinding of flannel's manifest again.",
  ],
  [
    /dial tcp|contacting kube-api|nodeController to sync/,
    'Check that kube-proxy runs on this node, and that the node can reach the API server.',
  ],
  [/address already in use/, 'Stop the program that holds the port, or delete the device that holds it.'],
  [
    /operation not supported/,
    step('Load the kernel module of the backend, for example vxlan.', sh`modprobe ${placeholder('MODULE')}`),
  ],
]

export function crashFinding({ program, namespace, pod, file, lastError }: PodCrash): Finding {
  const known = program === 'flanneld' ? REMEDIES.find(([pattern]) => pattern.test(lastError))?.[1] : undefined
  const restart = launchStep('Then restart the pod.', 'restart', { by: 'kubernetes', namespace, pod })
  const readLog = step('Read the whole log, and correct that error.', sh`cat -v ${pathOperand(file)}`)
  const message = `${program} fails in the pod ${namespace}/${pod}; its last error is "${lastError}"`
  return error(message, known === undefined ? readLog : steps(known, restart))
}
