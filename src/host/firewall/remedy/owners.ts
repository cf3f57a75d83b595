// The programs that write firewall rules, recognized by the names of their tables and chains.
import { placeholder, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { accessChainOf } from '../access/access-names.ts'
import { ACCESS_CHAINS, type AccessChainName } from '../access/access-rules.ts'
import { matchedValues } from '../verdict/rule-terms.ts'
import type { BaseChain, RuleName } from '../verdict/ruleset.ts'

export interface Owner {
  readonly name: string
  /** Matches `TABLE CHAIN `, where the table of nft begins with its family. */
  readonly pattern?: RegExp
  /** Recognizes its rules in other chains. */
  readonly hasWritten?: (rule: RuleName) => boolean | undefined
  /** Present if the program drops packets on purpose, so that no remedy may accept them. */
  readonly purpose?: Purpose
  /** How the program stops masquerading packets between pods. */
  readonly withoutMasquerading?: Remedy
}

interface Purpose {
  /** What the rule means, as a clause after "which". */
  readonly meaning: string
  /** Where the operator changes it. */
  readonly remedy: Remedy
  /** True if a cluster works as it should while the rule drops packets of all pods. */
  readonly isPolicy?: true
}

const NETWORK_POLICY: Purpose = {
  meaning: 'enforces a network policy',
  remedy: step(
    'If these packets should pass, find the policy and change it.',
    sh`kubectl get networkpolicies --all-namespaces`,
  ),
  isPolicy: true,
}

const ban = (remedy: Remedy): Purpose => ({ meaning: 'bans addresses', remedy })

const usesIpset = (prefix: string) => (rule: RuleName) =>
  rule.matches?.some(({ field, values }) => field === 'ipset' && values[0]?.startsWith(prefix))

const DOCKER_TABLE = /^ip6? docker-bridges$/

function separatesContainers(rule: RuleName): boolean {
  const { table, chain, matches = [], actions = [], comment } = rule
  if (!actions.includes('drop')) return false
  if (DOCKER_TABLE.test(table)) return comment === 'ICC'
  const [bridge = ''] = matchedValues(rule, 'inputDevice')
  const isWithinBridge = matches.length === 2 && matchedValues(rule, 'outputDevice')[0] === bridge
  return (
    /^filter (DOCKER-)?FORWARD$/.test(`${table} ${chain}`) &&
    isWithinBridge &&
    /^(docker\S+|br-[\da-f]{12})$/.test(bridge)
  )
}

function masqueradesContainers(rule: RuleName): boolean {
  const [bridge = ''] = matchedValues(rule, 'outputDevice', '!=')
  const isFromNetwork = rule.matches?.length === 2 && matchedValues(rule, 'source').length > 0
  return (
    rule.table === 'nat' && rule.chain === 'POSTROUTING' && isFromNetwork && /^(docker\d|br-[\da-f]{12})$/.test(bridge)
  )
}

const ACCESS_PURPOSES: Readonly<Record<AccessChainName, Purpose>> = {
  pods: {
    meaning: 'keeps hosts outside the network away from pod addresses',
    remedy:
      'If the sender should reach pods, add its address to AllowFrom in the network config, or let it use a published port.',
  },
  containers: {
    meaning: "keeps the containers of other networks away from other hosts' containers",
    remedy: step(
      'If a container should reach them, connect it to the network flannelette. With Podman, write podman for docker.',
      sh`docker network connect flannelette ${placeholder('CONTAINER')}`,
    ),
  },
  transit: {
    meaning: 'keeps peers from reaching other networks through this node',
    remedy: "If this node should be a gateway for its peers, give the node's daemon the flag --peer-transit.",
  },
  routing: {
    meaning: 'keeps this host from becoming a router for other traffic than that of pods',
    remedy:
      'If this host should be a router, set net.ipv4.ip_forward = 1, or net.ipv6.conf.all.forwarding = 1, in a file of your own in /etc/sysctl.d.',
  },
  tunnel: {
    meaning: 'accepts tunnel packets only from peers',
    remedy: steps(
      step('Check that the sender has a lease with this address.', sh`flannelette status`),
      "If NAT changes the address of a peer, give this node's daemon the flag --source-check off.",
    ),
  },
  boot: {
    meaning: 'keeps pod traffic on this host until the daemon has started',
    remedy: step('Find out why the daemon has not started.', sh`flannelette doctor`),
  },
}

export function accessPurpose(chain: AccessChainName): Purpose {
  return ACCESS_PURPOSES[chain]
}

/** The first match counts. */
const OWNERS: readonly Owner[] = [
  ...ACCESS_CHAINS.map((chain) => ({
    name: 'flannelette',
    hasWritten: (rule: RuleName) => accessChainOf(rule) === chain,
    purpose: ACCESS_PURPOSES[chain],
  })),
  { name: 'kube-router (k3s)', pattern: /^(\S+ ){1,2}KUBE-(ROUTER|POD-FW|NWPLCY)-/, purpose: NETWORK_POLICY },
  {
    name: 'Calico',
    pattern: /^(\S+ ){1,2}cali-|^\S+ calico /,
    hasWritten: ({ comment }) => comment?.startsWith('cali:'),
    purpose: NETWORK_POLICY,
  },
  { name: 'Cilium', pattern: /^(\S+ ){1,2}(OLD_)?CILIUM_/, purpose: NETWORK_POLICY },
  { name: 'Weave Net', pattern: /^(\S+ ){1,2}WEAVE-NPC/, purpose: NETWORK_POLICY },
  { name: 'kube-network-policies', pattern: /^\S+ (kube|kindnet)-network-policies /, purpose: NETWORK_POLICY },
  {
    name: 'kube-proxy',
    pattern: /^(\S+ ){1,2}KUBE-|^\S+ kube-proxy /,
    purpose: {
      meaning: 'implements Services',
      remedy: steps(
        step('List the Services and their endpoints.', sh`kubectl get services,endpointslices --all-namespaces`),
        'Check that the Service with this address or port uses this protocol and has ready endpoints.',
        'Also check that no Service range overlaps the pod network.',
      ),
    },
    withoutMasquerading: "Set kube-proxy's clusterCIDR to the pod network, and turn masqueradeAll off.",
  },
  {
    name: 'fail2ban',
    pattern: /^(\S+ ){1,2}(f2b|fail2ban)-/,
    hasWritten: usesIpset('f2b-'),
    purpose: ban('Unban that address with fail2ban-client, and add the nodes to ignoreip in jail.local.'),
  },
  {
    name: 'CrowdSec',
    pattern: /^(\S+ ){1,2}(crowdsec|CROWDSEC)/,
    hasWritten: usesIpset('crowdsec'),
    purpose: ban("Delete CrowdSec's decision for that address with cscli."),
  },
  { name: 'SSHGuard', pattern: /^(\S+ ){1,2}sshguard /, purpose: ban("Add the nodes to SSHGuard's whitelist.") },
  {
    name: 'libvirt',
    pattern: /^(\S+ ){1,2}LIBVIRT_|^\S+ libvirt_network /,
    purpose: {
      meaning: 'isolates a virtual network',
      remedy: 'Set the forward mode of that libvirt network to "route" or "open", or move the pods to another bridge.',
    },
    withoutMasquerading: 'Set the forward mode of that libvirt network to "route".',
  },
  {
    name: 'Tailscale',
    // Its other rules that drop test the source.
    hasWritten: (rule) => rule.chain === 'ts-forward' && rule.matches?.every(({ field }) => field !== 'source'),
    purpose: {
      meaning: 'forwards no new connection into the tailnet, not even to its DNS server 100.100.100.100',
      remedy: steps(
        'If the containers only need DNS, give them a server outside the tailnet, with dns: or --dns.',
        step(
          "Or turn Tailscale's stateful filter off. Machines that route through this host then reach the tailnet too.",
          sh`tailscale set --stateful-filtering=false`,
        ),
      ),
    },
  },
  {
    name: 'Tailscale',
    pattern: /^(\S+ ){1,2}ts-(input|forward) /,
    purpose: { meaning: 'reserves 100.64.0.0/10 for its own device', remedy: 'Use addresses outside 100.64.0.0/10.' },
  },
  {
    name: 'Podman (netavark)',
    pattern: /^(\S+ ){1,2}NETAVARK[-_]|^inet netavark /,
    purpose: {
      meaning: 'isolates a network of containers',
      remedy: 'Create the Podman networks at both ends again, with --opt isolate=false and without --internal.',
    },
    withoutMasquerading: steps(
      step('Create the Podman network flannelette.', sh`flannelette podman-network`),
      'Then start the containers with the option --network flannelette.',
    ),
  },
  {
    name: 'a CNI plugin',
    pattern: /^nat CNI-|^inet cni_plugins_masquerade /,
    withoutMasquerading:
      'Set "ipMasq": false in the CNI config, and create the pods again. With --ip-masq, the daemon masquerades the traffic that leaves the pod network.',
  },
  {
    name: 'Docker (icc=false)',
    hasWritten: separatesContainers,
    purpose: {
      meaning: 'keeps the containers of a network apart',
      remedy: 'If these packets should pass, create that network again with com.docker.network.bridge.enable_icc=true.',
      isPolicy: true,
    },
  },
  {
    name: 'Docker',
    // DOCKER-USER holds the rules of the operator.
    pattern: /^(\S+ ){1,2}DOCKER(?!-USER)[- ]|^ip6? docker-bridges /,
    hasWritten: masqueradesContainers,
    withoutMasquerading:
      'Start Docker with --ip-masq=false, or create the Docker network with --opt com.docker.network.bridge.enable_ip_masquerade=false.',
  },
  { name: 'fw4', pattern: /^inet fw4 / },
  { name: 'firewalld', pattern: /^\S+ firewalld / },
  { name: 'ufw', pattern: /^filter ufw6?-/ },
]

/**
 * Returns the program that has written a rule; `undefined` for the operator's own rules and unknown programs.
 * @param base the base chain from which the rule is reached
 */
export function ownerOf(rule: RuleName, base?: BaseChain): Owner | undefined {
  const named = (wanted: string) => OWNERS.find(({ name }) => name === wanted)
  if (guardedContainer(rule) !== null) return named('Docker')
  const owner = OWNERS.find(
    ({ pattern, hasWritten }) => pattern?.test(`${rule.table} ${rule.chain} `) || hasWritten?.(rule),
  )
  if (owner !== undefined || base === undefined) return owner
  // These programs also write the policy or the last rule of a built-in chain, and put their jumps into it.
  const jumpsTo = (chain: RegExp) =>
    base.rules.some(({ name }) => name.matches?.length === 0 && chain.test(name.jumpTarget ?? ''))
  if (rule.position === null && jumpsTo(/^ufw6?-/)) return named('ufw')
  const isOfZones = rule === base.rules.at(-1)?.name || /^(IN|FWDI?)_/.test(rule.chain)
  return isOfZones && jumpsTo(/^(INPUT|FORWARD)(_IN)?_ZONES$/) ? named('firewalld') : undefined
}

/** Docker 28 and later drop what is routed to a container. Returns the container of such a rule; `null` for any other rule. */
export function guardedContainer(rule: RuleName): { readonly address: string; readonly bridge: string } | null {
  const { table, chain, actions = [], matches = [] } = rule
  const [address] = matchedValues(rule, 'destination')
  const [bridge] = matchedValues(rule, 'inputDevice', '!=')
  if (address === undefined || address.includes('/') || bridge === undefined || !actions.includes('drop')) return null
  const isPlain = matches[0]?.field === 'destination' && (matches[2]?.field ?? 'protocol') === 'protocol'
  const isOfIptables = table === 'raw' && chain === 'PREROUTING' && isPlain && !/^cni\d/.test(bridge)
  return isOfIptables || DOCKER_TABLE.test(table) ? { address, bridge } : null
}
