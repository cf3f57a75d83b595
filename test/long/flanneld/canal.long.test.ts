// A node as Canal lays it out: flanneld keeps subnet.env in its container, and Calico routes the pods without a bridge.
import { expect, test } from 'vitest'
import { imitatedNode } from '../../support/flanneld/imitated-node.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

test("a healthy node of Canal is ok, but flannel's own plugin needs the subnet file on the host", async () => {
  const { node, etcdUrl } = await imitatedNode()
  const usePlugin = (type: string) =>
    node.shell(
      `echo '{"name":"k8s-pod-network","plugins":[{"type":"${type}"}]}' >${node.files}/etc/cni/net.d/10-canal.conflist`,
    )
  const inPod = `ip -n ${node.pod.namespace}`
  node.shell(`ip link delete cni0; ip link set veth1 down; ip link set veth1 name cali1 address ee:ee:ee:ee:ee:ee up
    ${inPod} address flush dev eth0; ${inPod} address add 10.244.1.2/32 dev eth0
    ${inPod} route add 169.254.1.1 dev eth0; ${inPod} route add default via 169.254.1.1
    ${inPod} neighbour add 169.254.1.1 dev eth0 lladdr ee:ee:ee:ee:ee:ee
    cd ${node.files}/lib/cni/networks; mv cbr0 k8s-pod-network
    for last in $(seq 2 40); do ip route add 10.244.1.$last dev cali1; touch k8s-pod-network/10.244.1.$last; done
    iptables -N cali-FORWARD; iptables -A FORWARD -j cali-FORWARD
    iptables -A cali-FORWARD -i cali1 -j ACCEPT; iptables -A cali-FORWARD -o cali1 -j ACCEPT
    iptables -A cali-FORWARD -i cali+ -j DROP; iptables -A cali-FORWARD -o cali+ -j DROP
    ip netns exec ${node.pod.namespace} ping -c1 -w20 10.244.2.2`)
  const enterContainer = `mount -t tmpfs tmpfs "$0"; cd "$0"; mkdir -p run/flannel old usr; mount --rbind /usr usr
    for name in bin lib lib64; do ln -s usr/$name .; done; mv ${node.subnetFile} run/flannel; cp "$1" flanneld
    shift; pivot_root . old; exec /flanneld "$@"`
  const wrapper = ['unshare', '--mount', 'sh', '-ec', enterContainer, temporaryDirectory()]
  await node.startStandIn(`${node.files}/flanneld`, ['-etcd-endpoints', etcdUrl], wrapper)

  usePlugin('calico')
  await node.expectHealthy()
  usePlugin('flannel')
  expect((await node.run('doctor --flanneld')).verdict).toContain('/run/flannel/subnet.env is missing')
})
