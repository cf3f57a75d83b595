// Faults that users have reported to flannel, each with its address and with the words that name its true cause.
// They apply to two nodes on etcd, with the subnets 10.244.1.0/24 and 10.244.2.0/24. The first node is the one that is asked.
import { expect } from 'vitest'
import { CONFIG, PREFIX } from '../etcd/etcd-network.ts'
import type { EtcdServer } from '../etcd/etcd-server.ts'
import { execIn } from '../host/own-namespace.ts'
import type { FlanneldHost } from './flanneld-host.ts'

export interface FaultyCluster {
  readonly node: FlanneldHost
  readonly peer: FlanneldHost
  readonly etcd: EtcdServer
  readonly switchNamespace: string
  /** Restarts flanneld. The flags replace `--iface=eth0`. */
  restart(host: FlanneldHost, flags?: readonly string[]): Promise<void>
}

type Change = (cluster: FaultyCluster) => unknown

interface ReportedFault {
  readonly title: string
  readonly source: string
  readonly cause: RegExp
  readonly apply: Change
  /** `remedy`: the printed remedy is run, and must repair the fault. */
  readonly undo: Change | 'remedy'
}

const ISSUES = 'https://github.com/flannel-io/flannel/issues'

function onNode(script: string): Change {
  return ({ node }) => node.shell(`cd ${node.files}; ${script}`)
}

function dropOnSwitch(match: string): Pick<ReportedFault, 'apply' | 'undo'> {
  const table = `table bridge fault { chain path { type filter hook forward priority 0; ${match} drop; }; }`
  return {
    apply: ({ switchNamespace }) => execIn(switchNamespace, 'nft', table),
    undo: ({ switchNamespace }) => execIn(switchNamespace, 'nft', 'delete table bridge fault'),
  }
}

/** Starts both nodes again without leases and devices. */
async function reinstall({ node, peer, etcd, restart }: FaultyCluster, flags?: readonly string[]): Promise<void> {
  for (const host of [node, peer]) await host.stop()
  etcd.ctl('del', '--prefix', `${PREFIX}/subnets/`)
  for (const [index, host] of [node, peer].entries()) {
    host.shell('ip link delete flannel.1 || true')
    host.writeSubnetFile(index + 1)
    await restart(host, flags)
  }
}

export const REPORTED_FAULTS: readonly ReportedFault[] = [
  {
    title: "the node's firewall drops UDP 8472",
    source: `${ISSUES}/1704`,
    cause: /firewall rule on this host drops the packets of the tunnel/,
    apply: onNode('iptables -A INPUT -p udp --dport 8472 -j DROP'),
    undo: onNode('iptables -F INPUT'),
  },
  {
    title: 'a security group drops UDP',
    source: `${ISSUES}/871`,
    // One node cannot tell this from a fault of its peer, so the verdict must claim no more than the symptom.
    cause: /answers ICMP, but not through the tunnel$/,
    ...dropOnSwitch('ip protocol udp'),
  },
  {
    title: "FORWARD has the policy DROP, and flannel's rules are absent",
    source: `${ISSUES}/1450`,
    cause: /firewall rule on this host drops packets of pods/,
    async apply({ node, restart }) {
      await restart(node, ['--iface=eth0', '--iptables-forward-rules=false'])
      node.shell('iptables -F FORWARD; iptables -P FORWARD DROP')
    },
    undo: onNode('iptables -P FORWARD ACCEPT'),
  },
  {
    title: 'systemd changes the MAC of flannel.1',
    source: `${ISSUES}/1155`,
    cause: /flannel.1 has the MAC 02:00:00:00:00:99, but peers send to/,
    apply: onNode('ip link set flannel.1 address 02:00:00:00:00:99'),
    undo: 'remedy',
  },
  {
    title: 'the FDB entry of a peer is wrong',
    source: `${ISSUES}/654`,
    cause: /FDB entry .* is stale/,
    apply({ node, peer }) {
      const mac = peer.shell('cat /sys/class/net/flannel.1/address')
      node.shell(`bridge fdb replace ${mac} dev flannel.1 dst 192.0.2.101`)
    },
    undo: 'remedy',
  },
  {
    title: 'the route to a peer is missing',
    source: `${ISSUES}/1237`,
    cause: /route to 10.244.2.0\/24 .* is missing/,
    apply: onNode('ip route delete 10.244.2.0/24'),
    undo: 'remedy',
  },
  {
    title: 'flannel.1 has vanished',
    source: `${ISSUES}/1759`,
    cause: /flannel.1 is gone/,
    // The flanneld of the report does not notice it, and neither does a newer one that is paused.
    apply: ({ node }) => node.shell(`kill -STOP ${node.daemon!.pid}; ip link delete flannel.1`),
    undo: 'remedy',
  },
  {
    title: 'the route to a former peer takes the packets of cni0',
    source: `${ISSUES}/2554`,
    cause: /stale route sends this node's own subnet/,
    apply: onNode('ip route prepend 10.244.1.0/24 via 192.0.2.101'),
    undo: 'remedy',
  },
  {
    title: 'the guests of Vagrant publish the same address',
    source: `${ISSUES}/216`,
    cause: /publishes 10.0.2.15/,
    async apply(cluster) {
      for (const host of [cluster.node, cluster.peer]) {
        host.shell(
          'ip link add nat0 up type veth peer name nat1; ip link set nat1 up; ip address add 10.0.2.15/24 dev nat0',
        )
      }
      await reinstall(cluster, ['--iface=nat0'])
    },
    async undo(cluster) {
      await reinstall(cluster)
      for (const host of [cluster.node, cluster.peer]) host.shell('ip link delete nat0')
    },
  },
  {
    title: 'the path has a smaller MTU than the interface',
    source: `${ISSUES}/1011`,
    cause: /large ones are lost/,
    ...dropOnSwitch('ip saddr != 192.0.2.101 ip daddr != 192.0.2.101 ip length > 1400'),
  },
  {
    title: 'docker0 has the subnet of cni0',
    source: `${ISSUES}/1013`,
    cause: /two interfaces cover .*docker0/,
    apply: onNode(`ip link add docker0 mtu 1450 up type bridge; ip address add 10.244.1.1/24 dev docker0
      ip address delete 10.244.1.1/24 dev cni0; ip address add 10.244.1.1/24 dev cni0`),
    undo: onNode('ip link delete docker0'),
  },
  {
    title: "containerd's CNI config comes first",
    source: `${ISSUES}/1437`,
    cause: /first CNI config is not flannel's: 10-containerd-net/,
    apply: onNode(`echo '{"plugins":[{"type":"bridge"}]}' >etc/cni/net.d/10-containerd-net.conflist
      echo '{"plugins":[{"type":"flannel"}]}' >etc/cni/net.d/10-flannel.conflist`),
    undo: onNode('rm etc/cni/net.d/*'),
  },
  {
    title: 'the lease is revoked, and flanneld shuts down',
    source: `${ISSUES}/904`,
    cause: /store has no lease for this node/,
    async apply({ node, etcd }) {
      node.shell(`echo FLANNEL_ETCD_ENDPOINTS=${etcd.url} >${node.files}/etc/sysconfig/flanneld`)
      etcd.ctl('del', `${PREFIX}/subnets/10.244.1.0-24`)
      await expect.poll(() => node.daemon!.output).toContain('revoked')
      await node.stop()
    },
    undo: 'remedy',
  },
  {
    title: 'subnet.env has an earlier subnet',
    source: `${ISSUES}/556`,
    cause: /subnet.env says FLANNEL_SUBNET 10.244.14.1/,
    apply: ({ node }) => node.writeSubnetFile(14),
    undo: 'remedy',
  },
  // This is the last one, because the cluster keeps its backend.
  {
    title: 'with host-gw, a lease has an address of another link',
    source: `${ISSUES}/996`,
    cause: /198.51.100.9 is not on the link of eth0/,
    async apply(cluster) {
      cluster.etcd.ctl('put', `${PREFIX}/config`, CONFIG.replace('vxlan', 'host-gw'))
      await reinstall(cluster)
      await expect.poll(() => cluster.node.shell('ip route')).toContain('10.244.2.0/24')
      cluster.etcd.ctl('put', `${PREFIX}/subnets/10.244.9.0-24`, '{"PublicIP":"198.51.100.9","BackendType":"host-gw"}')
    },
    undo: ({ etcd }) => etcd.ctl('del', `${PREFIX}/subnets/10.244.9.0-24`),
  },
]
