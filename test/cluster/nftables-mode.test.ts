// A dual-stack cluster with kube-proxy in nftables mode, installed by Helm.
import { LifeCycle } from '../support/cluster/life-cycle.ts'

const cluster = new LifeCycle('helm', { families: ['ipv4', 'ipv6'], proxyMode: 'nftables' })
cluster.pathsWork('on')
cluster.pathsWork('except-nodes')
cluster.pathsWork('off')
cluster.rebootLeavesNothing()
cluster.uninstallLeavesNothing()
