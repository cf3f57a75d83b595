// A dual-stack cluster whose nodes, Services and API server have IPv6 as their primary family, with legacy iptables.
import { LifeCycle } from '../support/cluster/life-cycle.ts'

const cluster = new LifeCycle('kustomize', { families: ['ipv6', 'ipv4'], iptables: 'legacy' })
cluster.pathsWork('off')
cluster.pathsWork('except-nodes')
cluster.pathsWork('on')
cluster.uninstallLeavesNothing()
