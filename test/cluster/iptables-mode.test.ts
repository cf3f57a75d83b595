// An IPv4 cluster with kube-proxy in iptables mode, installed by kustomize.
import { LifeCycle } from '../support/cluster/life-cycle.ts'

const cluster = new LifeCycle('kustomize', { proxyMode: 'iptables' })
cluster.pathsWork('off')
cluster.pathsWork('except-nodes')
cluster.pathsWork('on')
cluster.newRegistrationLeavesNothing()
cluster.uninstallLeavesNothing()
