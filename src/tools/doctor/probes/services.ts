// Finds the addresses of the two Services that nearly all pods need. The API server is not asked, because flannel's account
// may not read Services.
import { statSync } from 'node:fs'
import { orNull } from '../../../base/or-null.ts'
import { readRegularFile } from '../../../base/own-file.ts'
import { reachableRules } from '../../../host/firewall/verdict/reachable-rules.ts'
import { matchedValues } from '../../../host/firewall/verdict/rule-terms.ts'
import type { HostRuleset, RuleName } from '../../../host/firewall/verdict/ruleset.ts'
import { namesIn } from '../../../host/reservations.ts'
import { addressIn } from '../../why/question.ts'

export interface ClusterService {
  readonly path: 'dns' | 'api'
  readonly to: string
  readonly destination: string
  readonly port: number
}

/** kube-proxy writes the name of a Service into a comment (iptables), or into the name of a chain (nftables). */
const SERVICES = [
  { path: 'dns', title: 'DNS', port: 53, name: /(^|-)kube-system\/(kube-dns|[\w-]*coredns)[:/]/ },
  { path: 'api', title: 'API', port: 443, name: /(^|-)default\/kubernetes[:/]/ },
] as const

type ServiceAddresses = Partial<Record<ClusterService['path'], string | undefined>>

/** Returns none outside a cluster. `namespaces` has the paths of the pods' network namespaces. */
export function findServices(ruleset: HostRuleset, namespaces: readonly string[]): ClusterService[] {
  if (namespaces.length === 0) return []
  const rules = reachableRules(ruleset).map(({ name }) => name)
  const inRules = SERVICES.map(({ name }) => clusterIpIn(rules, name))
  // With IPVS, or without kube-proxy, no rule names them.
  const inPods = inRules.includes(undefined) ? readFromPods(namespaces) : {}
  return SERVICES.flatMap(({ path, title, port }, index) => {
    const destination = addressIn(inRules[index] ?? inPods[path] ?? '')
    return destination === null ? [] : { path, to: `the ${title} Service ${destination}`, destination, port }
  })
}

function clusterIpIn(rules: readonly RuleName[], name: RegExp): string | undefined {
  const named = rules.filter(
    ({ chain, comment = '' }) => /^(KUBE-SERVICES|service-)/.test(chain) && (name.test(chain) || name.test(comment)),
  )
  return named.flatMap((rule) => matchedValues(rule, 'destination'))[0]
}

/** Reads what the kubelet has told the processes of the pods. A pod can change that, so the addresses are only claims. */
function readFromPods(namespaces: readonly string[]): ServiceAddresses {
  const inodeOf = (path: string) => orNull(() => statSync(path).ino)
  const inodes = new Set(namespaces.flatMap((path) => inodeOf(path) ?? []))
  const found: ServiceAddresses = {}
  for (const pid of namesIn('/proc').filter((name) => /^\d+$/.test(name))) {
    if (!inodes.has(inodeOf(`/proc/${pid}/ns/net`) ?? -1)) continue
    const read = (file: string) => orNull(() => readRegularFile(`/proc/${pid}/${file}`)) ?? ''
    const resolver = read('root/etc/resolv.conf')
    // A pod with `dnsPolicy: Default` has the name servers of the node.
    if (/^search .*\bsvc\./m.test(resolver)) found.dns ??= /^nameserver (\S+)/m.exec(resolver)?.[1]
    const variable = read('environ')
      .split('\0')
      .find((entry) => entry.startsWith('KUBERNETES_PORT_443_TCP_ADDR='))
    found.api ??= variable?.split('=')[1]
    if (found.dns !== undefined && found.api !== undefined) break
  }
  return found
}
