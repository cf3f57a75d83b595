// The rules that kube-proxy writes in its iptables mode for any number of Services, each with three endpoints. They have the
// shape of test/golden/firewall/kube-proxy.v4.

const ENDPOINTS = 3

const FILTER = `*filter
:KUBE-EXTERNAL-SERVICES -
:KUBE-FIREWALL -
:KUBE-FORWARD -
:KUBE-SERVICES -
-A INPUT -j KUBE-FIREWALL
-A INPUT -m conntrack --ctstate NEW -m comment --comment "kubernetes externally-visible service portals" -j KUBE-EXTERNAL-SERVICES
-A FORWARD -m comment --comment "kubernetes forwarding rules" -j KUBE-FORWARD
-A FORWARD -m conntrack --ctstate NEW -m comment --comment "kubernetes service portals" -j KUBE-SERVICES
-A OUTPUT -j KUBE-FIREWALL
-A OUTPUT -m conntrack --ctstate NEW -m comment --comment "kubernetes service portals" -j KUBE-SERVICES
-A KUBE-FIREWALL ! -s 127.0.0.0/8 -d 127.0.0.0/8 -m comment --comment "block incoming localnet connections" -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT -j DROP
-A KUBE-FORWARD -m conntrack --ctstate INVALID -j DROP
-A KUBE-FORWARD -m comment --comment "kubernetes forwarding rules" -m mark --mark 0x4000/0x4000 -j ACCEPT
-A KUBE-FORWARD -m comment --comment "kubernetes forwarding conntrack rule" -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
COMMIT`

const NAT_HEAD = `*nat
:KUBE-MARK-MASQ -
:KUBE-NODEPORTS -
:KUBE-POSTROUTING -
:KUBE-SERVICES -
-A PREROUTING -m comment --comment "kubernetes service portals" -j KUBE-SERVICES
-A OUTPUT -m comment --comment "kubernetes service portals" -j KUBE-SERVICES
-A POSTROUTING -m comment --comment "kubernetes postrouting rules" -j KUBE-POSTROUTING
-A KUBE-MARK-MASQ -j MARK --set-xmark 0x4000/0x4000
-A KUBE-POSTROUTING -m mark ! --mark 0x4000/0x4000 -j RETURN
-A KUBE-POSTROUTING -j MARK --set-xmark 0x4000/0x0
-A KUBE-POSTROUTING -m comment --comment "kubernetes service traffic requiring SNAT" -j MASQUERADE --random-fully`

const NAT_TAIL = `-A KUBE-SERVICES -m comment --comment "kubernetes service nodeports; NOTE: this must be the last rule in this chain" -m addrtype --dst-type LOCAL -j KUBE-NODEPORTS
COMMIT`

export interface Cluster {
  readonly services: number
  readonly podNetwork: string
  /** Returns the address of a pod. The endpoints of all Services are numbered from 0. */
  endpoint(index: number): string
}

/** Services are numbered from 0. */
export function clusterIp(service: number): string {
  return `172.20.${Math.floor(service / 250)}.${(service % 250) + 1}`
}

/** Returns the input of iptables-restore. */
export function serviceRules(cluster: Cluster): string {
  const services = Array.from({ length: cluster.services }, (_, service) => linesOf(service, cluster))
  return [FILTER, NAT_HEAD, ...services.flat(), NAT_TAIL, ''].join('\n')
}

function linesOf(service: number, { podNetwork, endpoint }: Cluster): string[] {
  const chainOf = (kind: string, number: number) => `KUBE-${kind}-${String(number).padStart(16, 'X')}`
  const comment = (text: string) => `-m comment --comment "default/service-${service}:http${text}"`
  const chain = chainOf('SVC', service)
  const toService = `-d ${clusterIp(service)}/32 -p tcp ${comment(' cluster IP')} -m tcp --dport 80`
  const lines = [
    `:${chain} -`,
    `-A KUBE-SERVICES ${toService} -j ${chain}`,
    `-A ${chain} ! -s ${podNetwork} ${toService} -j KUBE-MARK-MASQ`,
  ]
  for (let left = ENDPOINTS; left > 0; left--) {
    const index = service * ENDPOINTS + ENDPOINTS - left
    const ofEndpoint = chainOf('SEP', index)
    const address = endpoint(index)
    const share = left === 1 ? '' : ` -m statistic --mode random --probability ${(1 / left).toFixed(11)}`
    lines.push(
      `:${ofEndpoint} -`,
      `-A ${chain} ${comment(` -> ${address}:8080`)}${share} -j ${ofEndpoint}`,
      `-A ${ofEndpoint} -s ${address}/32 ${comment('')} -j KUBE-MARK-MASQ`,
      `-A ${ofEndpoint} -p tcp ${comment('')} -m tcp -j DNAT --to-destination ${address}:8080`,
    )
  }
  return lines
}
