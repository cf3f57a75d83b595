// A DaemonSet that treats its node as that of flannel's kube-flannel.yml does, for machines without an image of flanneld: an init
// container rewrites the CNI config, the daemon ends if the port of its probes is in use, a kernel VTEP forwards, and the
// daemon makes that VTEP again when a device of its name is deleted (pkg/backend/vxlan/vxlan_network.go).
import { IMAGES } from './images.ts'
import { NAMESPACE } from './install.ts'

/** The line that the imitation logs when it replaces the device. */
export const RECREATED = 'vxlan device missing'

/** flannelette's kernel dataplane writes the annotations and the VTEP that flanneld would; the VTEP then loses our alias. */
const DAEMON = `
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

export function flannelDaemonSet(): object {
  const hostPaths = { run: '/run/flannel', cni: '/etc/cni/net.d' }
  const volumeMounts = Object.entries({ ...hostPaths, config: '/etc/kube-flannel' }).map(([name, mountPath]) => ({
    name,
    mountPath,
  }))
  const copy = ['cp', '-f', '/etc/kube-flannel/cni-conf.json', '/etc/cni/net.d/10-flannel.conflist']
  const daemon = {
    name: 'kube-flannel',
    image: IMAGES.current,
    command: ['sh', '-ec', DAEMON],
    env: [{ name: 'NODE_NAME', valueFrom: { fieldRef: { fieldPath: 'spec.nodeName' } } }],
    ports: [{ name: 'healthz', containerPort: 8081 }],
    readinessProbe: { httpGet: { path: '/readyz', port: 'healthz' }, periodSeconds: 2 },
    securityContext: { capabilities: { add: ['NET_ADMIN', 'NET_RAW'] } },
    volumeMounts,
  }
  const spec = {
    serviceAccountName: 'flannel',
    hostNetwork: true,
    tolerations: [{ operator: 'Exists', effect: 'NoSchedule' }],
    initContainers: [{ name: 'install-cni', image: IMAGES.current, command: copy, volumeMounts }],
    containers: [daemon],
    volumes: [
      ...Object.entries(hostPaths).map(([name, path]) => ({ name, hostPath: { path } })),
      { name: 'config', configMap: { name: 'kube-flannel-cfg' } },
    ],
  }
  const labels = { app: 'flannel' }
  return {
    apiVersion: 'apps/v1',
    kind: 'DaemonSet',
    metadata: { name: 'kube-flannel-ds', namespace: NAMESPACE },
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  }
}
