// An IPv4 cluster with kube-proxy in iptables mode, installed by kustomize. ipv6-nodes.test.ts has the other ways to
// masquerade in this mode, in both families.
import { LifeCycle } from '../support/cluster/life-cycle.ts'

const cluster = new LifeCycle('kustomize', { proxyMode: 'iptables' })
cluster.pathsWork('on')
cluster.imageIsComplete()
cluster.newRegistrationLeavesNothing()
cluster.uninstallLeavesNothing()
