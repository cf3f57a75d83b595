// flannel as its three installers leave it, for machines without an image of flanneld. The objects have flannel's names, labels,
// rights, flags and volumes. The pod treats its node as flannel's does: an init container rewrites the CNI config, the daemon
// ends if the port of its probes is in use, a kernel VTEP forwards, and the daemon makes that VTEP again when a device of its
// name is deleted (pkg/backend/vxlan/vxlan_network.go).
import { mkdirSync, writeFileSync } from 'node:fs'
import type { ApiObject } from '../kubernetes/api-model.ts'
import type { Cluster } from './cluster.ts'
import { IMAGES } from './images.ts'
import { NAMESPACE } from './install.ts'
import { NETPOL_IMAGE } from './netpol-imitation.ts'

/** The file of a release, the file in the repository, and the chart. */
export type FlannelForm = 'release' | 'repository' | 'chart'

export interface FlannelSettings {
  readonly backend?: object
  readonly hasNetpol?: boolean
}

/** The line that the imitation logs when it replaces the device. */
export const RECREATED = 'vxlan device missing'

/** flannel's pod has a volume for this folder, so the imitation needs no other. */
const FLANNELD_PATH = '/opt/cni/bin/flanneld'

/** flannelette's kernel dataplane writes the annotations and the VTEP that flanneld would; the VTEP then loses our alias. */
const FLANNELD_SCRIPT = `#!/bin/sh -e
  node=/opt/flannelette/lib/flannelette/node
  $node -e 'require("http").createServer((_, answer) => answer.end()).listen(8081, () => process.exit())'
  flannelette run --kube-subnet-mgr --ip-masq --dataplane=kernel --state-dir=/tmp/state 2>/tmp/log &
  until grep -q '"event":"ready"' /tmp/log; do kill -0 $!; sleep 0.2; done
  kill $!; wait
  for device in flannel.1 flannel-v6.1; do ip link set $device alias '' || true; done
  ip -o monitor link | while read -r line; do
    case $line in Deleted*' flannel.1:'*)
      echo '${RECREATED}'
      ip link delete flannel.1 || true
      ip link add flannel.1 type vxlan id 1 dstport 8472 || true
    esac
  done &
  exec $node -e 'process.on("SIGTERM", process.exit); require("http").createServer((_, answer) => answer.end()).listen(8081)'`

const HOST_PATHS = { run: '/run/flannel', cni: '/etc/cni/net.d', 'cni-plugin': '/opt/cni/bin' }

const CNI_PLUGINS = [
  { type: 'flannel', delegate: { hairpinMode: true, isDefaultGateway: true } },
  { type: 'portmap', capabilities: { portMappings: true } },
]

/** Puts the program that the pods run on each node. */
export async function installFlanneld(cluster: Cluster): Promise<void> {
  const write = ['sh', '-c', 'cat >"$0" && chmod +x "$0"', FLANNELD_PATH]
  for (const node of cluster.nodes) await cluster.on(node, write, FLANNELD_SCRIPT)
}

/** Returns the objects of an installation, without the namespace. */
export function flannelObjects(form: FlannelForm, settings: FlannelSettings = {}): ApiObject[] {
  const { backend = { Type: 'vxlan' }, hasNetpol = false } = settings
  const inNamespace = (name: string) => ({ name, namespace: NAMESPACE })
  const rbac = { apiVersion: 'rbac.authorization.k8s.io/v1', metadata: { name: 'flannel' } }
  const rules = [
    { apiGroups: [''], resources: ['pods'], verbs: ['get'] },
    { apiGroups: [''], resources: ['nodes'], verbs: ['get', 'list', 'watch'] },
    { apiGroups: [''], resources: ['nodes/status'], verbs: ['patch'] },
  ]
  const data = {
    'cni-conf.json': JSON.stringify({ name: 'cbr0', cniVersion: '0.3.1', plugins: CNI_PLUGINS }),
    'net-conf.json': JSON.stringify({ Network: '10.244.0.0/16', EnableNFTables: false, Backend: backend }),
  }
  // The file of a release is made by kustomize, which adds its common label to the selector too.
  const matchLabels = form === 'release' ? { app: 'flannel', 'k8s-app': 'flannel' } : { app: 'flannel' }
  const template = { metadata: { labels: { ...matchLabels, tier: 'node' } }, spec: flannelPod(hasNetpol) }
  return [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata: inNamespace('flannel') },
    { ...rbac, kind: 'ClusterRole', rules },
    {
      ...rbac,
      kind: 'ClusterRoleBinding',
      roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'flannel' },
      subjects: [{ kind: 'ServiceAccount', ...inNamespace('flannel') }],
    },
    { apiVersion: 'v1', kind: 'ConfigMap', metadata: inNamespace('kube-flannel-cfg'), data },
    {
      apiVersion: 'apps/v1',
      kind: 'DaemonSet',
      metadata: inNamespace('kube-flannel-ds'),
      spec: { selector: { matchLabels }, template },
    },
  ]
}

function flannelPod(hasNetpol: boolean): object {
  const mounts = { ...HOST_PATHS, 'flannel-cfg': '/etc/kube-flannel' }
  const volumeMounts = Object.entries(mounts).map(([name, mountPath]) => ({ name, mountPath }))
  const fromField = (name: string, fieldPath: string) => ({ name, valueFrom: { fieldRef: { fieldPath } } })
  const copy = ['cp', '-f', '/etc/kube-flannel/cni-conf.json', '/etc/cni/net.d/10-flannel.conflist']
  const daemon = {
    name: 'kube-flannel',
    image: IMAGES.current,
    command: [FLANNELD_PATH],
    args: ['--ip-masq', '--kube-subnet-mgr', '--healthz-port=8081'],
    env: [
      fromField('POD_NAME', 'metadata.name'),
      fromField('POD_NAMESPACE', 'metadata.namespace'),
      { name: 'EVENT_QUEUE_DEPTH', value: '5000' },
    ],
    ports: [{ name: 'healthz', containerPort: 8081 }],
    readinessProbe: { httpGet: { path: '/readyz', port: 'healthz' }, periodSeconds: 1 },
    securityContext: { privileged: false, capabilities: { add: ['NET_ADMIN', 'NET_RAW'] } },
    volumeMounts,
  }
  const netpol = { name: 'kube-network-policies', image: NETPOL_IMAGE, command: ['/bin/netpol'] }
  return {
    serviceAccountName: 'flannel',
    hostNetwork: true,
    tolerations: [{ operator: 'Exists', effect: 'NoSchedule' }],
    initContainers: [{ name: 'install-cni', image: IMAGES.current, command: copy, volumeMounts }],
    containers: hasNetpol ? [daemon, netpol] : [daemon],
    volumes: [
      ...Object.entries(HOST_PATHS).map(([name, path]) => ({ name, hostPath: { path } })),
      { name: 'flannel-cfg', configMap: { name: 'kube-flannel-cfg' } },
    ],
  }
}

/** Returns the objects as one file for kubectl or Helm. */
export function manifestOf(objects: readonly ApiObject[]): string {
  return objects.map((object) => `---\n${JSON.stringify(object)}\n`).join('')
}

/** Writes a chart that installs the objects whatever its values are, and returns its folder. */
export function writeFlannelChart(parent: string, objects: readonly ApiObject[]): string {
  const chart = `${parent}/flannel-chart`
  mkdirSync(`${chart}/templates`, { recursive: true })
  writeFileSync(`${chart}/Chart.yaml`, JSON.stringify({ apiVersion: 'v1', name: 'flannel', version: 'v0.28.9' }))
  writeFileSync(`${chart}/templates/objects.yaml`, manifestOf(objects))
  return chart
}
