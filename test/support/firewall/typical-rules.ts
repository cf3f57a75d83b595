// Rule sets in the shape of a router distribution's, Docker 28's and k3s's, with random details. Each stops the overlay.

import type { IpFamily } from '../../../src/base/ip-family.ts'
import type { RuleFile } from './firewall-host.ts'

/** What the rules are written for. */
export interface Site {
  readonly family: IpFamily
  /** The start of the addresses on each link, as in firewall-host.ts. */
  readonly addresses: Readonly<Record<string, string>>
  readonly network: string
  /** Returns one of the values. */
  readonly pick: <T>(...values: T[]) => T
}

export const OTHER_BRIDGE = 'br-0123456789ab'
/** A network policy of {@link k3sRules} closes this TCP port of the pod. */
export const CLOSED_PORT = 5432

/** Input and forward of every zone end in one chain that rejects. */
export function routerRules({ pick }: Site, table = 'inet router'): RuleFile[] {
  const [lan, wan] = pick(['wan0', 'eth0'], ['eth0', 'wan0'], [OTHER_BRIDGE, '{ eth0, wan0 }'])
  const state = `ct state vmap { established : accept, related : accept${pick('', ', invalid : drop')} }`
  const text = `table ${table} {
    chain handle_reject { meta l4proto tcp reject with tcp reset; ${pick('reject', 'drop')}; }
    chain syn_flood { limit rate 100000/second burst 100000 packets return; drop; }
    chain reject_from_wan { iifname ${wan} jump handle_reject; }
    chain reject_to_wan { oifname ${wan} jump handle_reject; }
    chain input_wan { ${pick('', 'tcp dport 22 accept;', 'udp dport 68 accept;')} jump reject_from_wan; }
    chain forward_wan { jump reject_to_wan; }
    chain forward_lan { oifname ${wan} accept; oifname ${lan} accept; }
    chain input {
      type filter hook input priority 0; policy drop; iif lo accept; ${state}
      tcp flags & (fin | syn | rst | ack) == syn jump syn_flood
      iifname ${lan} accept; iifname ${wan} jump input_wan; ${pick('', 'jump handle_reject;')}
    }
    chain forward {
      type filter hook forward priority 0; policy drop; ${state}
      ${pick('', 'tcp flags & (fin | syn | rst | ack) == syn jump syn_flood')}
      iifname ${lan} jump forward_lan; iifname ${wan} jump forward_wan; ${pick('', 'jump handle_reject;', 'goto handle_reject;')}
    }
    chain output { type filter hook output priority 0; ${state}; ${pick('', '', 'jump reject_to_wan;')} }
    chain srcnat { type nat hook postrouting priority 100; oifname ${wan} masquerade; }
  }\n`
  return [{ program: 'nft', text }]
}

/** The pods are containers on docker0; a second network has a container that is no pod. */
export function dockerRules(site: Site): RuleFile[] {
  const { addresses, pick } = site
  const bridges = pick(['docker0', OTHER_BRIDGE], [OTHER_BRIDGE, 'docker0'])
  const each = (rule: (bridge: string) => string) => bridges.map(rule)
  const raw = bridges.flatMap((bridge) =>
    pick([2], [2, 3], [7, 2]).map((host) => `-A PREROUTING -d ${addresses[bridge]}${host} ! -i ${bridge} -j DROP`),
  )
  return iptablesFile(site, {
    raw,
    filter: [
      `:FORWARD ${pick('DROP', 'DROP', 'ACCEPT')} [0:0]`,
      ...chains('DOCKER', 'DOCKER-BRIDGE', 'DOCKER-CT', 'DOCKER-FORWARD', 'DOCKER-USER'),
      ...pick([], ['-A INPUT -p tcp --dport 22 -j ACCEPT', '-A INPUT -j REJECT']),
      '-A FORWARD -j DOCKER-USER',
      '-A FORWARD -j DOCKER-FORWARD',
      ...ownRules(site),
      ...pick([], [`-A DOCKER ! -i ${OTHER_BRIDGE} -o ${OTHER_BRIDGE} -p tcp --dport 22 -j ACCEPT`]),
      ...each((bridge) => `-A DOCKER ! -i ${bridge} -o ${bridge} -j DROP`),
      ...each((bridge) => `-A DOCKER-BRIDGE -o ${bridge} -j DOCKER`),
      ...each((bridge) => `-A DOCKER-CT -o ${bridge} -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT`),
      '-A DOCKER-FORWARD -j DOCKER-CT',
      '-A DOCKER-FORWARD -j DOCKER-BRIDGE',
      ...each((bridge) => `-A DOCKER-FORWARD -i ${bridge} -j ACCEPT`),
      `-A DOCKER-USER -p tcp --dport ${CLOSED_PORT} -j DROP`,
      ...pick([], ['-A DOCKER-USER -j RETURN']),
    ],
  })
}

/** kube-router enforces a network policy for the pod, and the host's own rules reject the rest. */
export function k3sRules(site: Site): RuleFile[] {
  const { addresses, pick } = site
  const pod = `${addresses.cni0}2`
  const podChain = 'KUBE-POD-FW-4BDGZEWEU32YM75H'
  const compliant = pick([], [], ['-A FORWARD -m mark --mark 0x20000/0x20000 -j ACCEPT'])
  return iptablesFile(site, {
    filter: [
      `:FORWARD ${pick('DROP', 'ACCEPT')} [0:0]`,
      ...chains('KUBE-ROUTER-FORWARD', podChain, 'KUBE-NWPLCY-DB', 'KUBE-FORWARD', 'KUBE-SERVICES'),
      '-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT',
      `-A INPUT ${pick('', '-i eth0', '-p udp')} -j ${pick('REJECT', 'DROP')}`,
      '-A FORWARD -j KUBE-ROUTER-FORWARD',
      '-A FORWARD -j KUBE-FORWARD',
      '-A FORWARD -m conntrack --ctstate NEW -j KUBE-SERVICES',
      ...compliant,
      '-A FORWARD -j REJECT',
      ...ownRules(site),
      '-A KUBE-FORWARD -m conntrack --ctstate INVALID -j DROP',
      '-A KUBE-FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT',
      `-A KUBE-SERVICES -d ${addresses.wan0}9 -p tcp --dport 80 -j REJECT`,
      `-A KUBE-ROUTER-FORWARD -d ${pod} -j ${podChain}`,
      `-A KUBE-ROUTER-FORWARD -s ${pod} -j ${podChain}`,
      `-A ${podChain} -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT`,
      `-A ${podChain} -j KUBE-NWPLCY-DB`,
      `-A ${podChain} -m mark ! --mark 0x10000/0x10000 -j REJECT`,
      `-A ${podChain} -j MARK --set-xmark 0x20000/0x30000`,
      `-A KUBE-NWPLCY-DB -p tcp --dport ${CLOSED_PORT} -j RETURN`,
      '-A KUBE-NWPLCY-DB -j MARK --set-xmark 0x10000/0x10000',
    ],
  })
}

function chains(...names: string[]): string[] {
  return names.map((name) => `:${name} - [0:0]`)
}

/** The daemon appends its rules to those of the host. */
function ownRules({ network, pick }: Site): string[] {
  return pick([], [`-A FORWARD -s ${network} -j ACCEPT`, `-A FORWARD -d ${network} -j ACCEPT`])
}

function iptablesFile({ family, pick }: Site, tables: Readonly<Record<string, readonly string[]>>): RuleFile[] {
  const text = Object.entries(tables).flatMap(([table, lines]) => [`*${table}`, ...lines, 'COMMIT'])
  return [
    { program: `${family === 'ipv4' ? 'ip' : 'ip6'}tables-${pick('nft', 'legacy')}`, text: `${text.join('\n')}\n` },
  ]
}
