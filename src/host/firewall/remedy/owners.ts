// The programs that write firewall rules, recognized by the names of their tables and chains.
import type { BaseChain, RuleName } from '../verdict/ruleset.ts'

export interface Owner {
  readonly name: string
  /** Matches `TABLE CHAIN RULE`, where the table of nft begins with its family. */
  readonly pattern: RegExp
  /** Present if the program drops packets on purpose, so that no remedy may accept them. */
  readonly purpose?: Purpose
  /** How the program stops masquerading packets between pods. */
  readonly withoutMasquerading?: string
}

interface Purpose {
  /** What the rule means, as a clause after "which". */
  readonly meaning: string
  /** Where the operator changes it. */
  readonly advice: string
  /** True if a cluster works as it should while the rule drops packets of all pods. */
  readonly isPolicy?: true
}

const NETWORK_POLICY: Purpose = {
  meaning: 'enforces a network policy',
  advice: 'if these packets should pass, change the policy: kubectl get networkpolicies --all-namespaces',
  isPolicy: true,
}

const ban = (advice: string): Purpose => ({ meaning: 'bans addresses', advice })

/** Docker 28 and later drop what is routed to a container, with one rule for each container. */
const DIRECT_ACCESS = [
  /^raw PREROUTING -d (\S+)\/(?:32|128) ! -i (?!cni\d)(\S+) (?:-p .*)?-j DROP$/,
  /^ip6? docker-bridges \S+ ip6? daddr (\S+) iifname != (?:\{ )?"([^"]+)".* drop/,
]

/** The first match counts. */
const OWNERS: readonly Owner[] = [
  { name: 'kube-router (k3s)', pattern: /^(\S+ ){1,2}KUBE-(ROUTER|POD-FW|NWPLCY)-/, purpose: NETWORK_POLICY },
  { name: 'Calico', pattern: /^(\S+ ){1,2}cali-|^\S+ calico |--comment "?cali:/, purpose: NETWORK_POLICY },
  { name: 'Cilium', pattern: /^(\S+ ){1,2}(OLD_)?CILIUM_/, purpose: NETWORK_POLICY },
  { name: 'Weave Net', pattern: /^(\S+ ){1,2}WEAVE-NPC/, purpose: NETWORK_POLICY },
  { name: 'kube-network-policies', pattern: /^\S+ (kube|kindnet)-network-policies /, purpose: NETWORK_POLICY },
  {
    name: 'kube-proxy',
    pattern: /^(\S+ ){1,2}KUBE-|^\S+ kube-proxy /,
    purpose: {
      meaning: 'implements Services, and refuses packets to those without endpoints',
      advice:
        'check the Service with this address or port, and that no range of Services overlaps the pod network: kubectl get services,endpointslices --all-namespaces',
    },
    withoutMasquerading: 'give kube-proxy the pod network as its clusterCIDR, and turn masqueradeAll off',
  },
  {
    name: 'fail2ban',
    pattern: /^(\S+ ){1,2}(f2b|fail2ban)-|--match-set f2b-/,
    purpose: ban('lift the ban of that address with fail2ban-client, and add the nodes to ignoreip in jail.local'),
  },
  {
    name: 'CrowdSec',
    pattern: /^(\S+ ){1,2}(crowdsec|CROWDSEC)|--match-set crowdsec/,
    purpose: ban('delete the decision on that address with cscli'),
  },
  { name: 'SSHGuard', pattern: /^(\S+ ){1,2}sshguard /, purpose: ban('add the nodes to the whitelist of SSHGuard') },
  {
    name: 'libvirt',
    pattern: /^(\S+ ){1,2}LIBVIRT_|^\S+ libvirt_network /,
    purpose: {
      meaning: 'isolates a virtual network',
      advice: 'give that network the forward mode route or open, or the pods another bridge',
    },
    withoutMasquerading: 'give that network the forward mode route',
  },
  {
    name: 'Tailscale',
    pattern: /^(\S+ ){1,2}ts-(input|forward) /,
    purpose: { meaning: 'reserves 100.64.0.0/10 for its own device', advice: 'use addresses outside that range' },
  },
  {
    name: 'Podman (netavark)',
    pattern: /^(\S+ ){1,2}NETAVARK[-_]|^inet netavark /,
    purpose: {
      meaning: 'isolates a network of containers',
      advice: 'create that network again without --internal and --opt isolate',
    },
    withoutMasquerading:
      'run flannelette podman-network, and start the containers with podman run --network flannelette',
  },
  {
    name: 'a CNI plugin',
    pattern: /^nat CNI-|^inet cni_plugins_masquerade /,
    withoutMasquerading:
      'set "ipMasq": false in the CNI config and create the pods again; the daemon masquerades with --ip-masq',
  },
  {
    name: 'Docker (icc=false)',
    pattern:
      /^filter (DOCKER-)?FORWARD -i (docker\S+|br-[\da-f]{12}) -o \2 -j DROP$|^ip6? docker-bridges .* drop comment "ICC"/,
    purpose: {
      meaning: 'keeps the containers of a network apart',
      advice: 'if these packets should pass, create that network with com.docker.network.bridge.enable_icc=true',
      isPolicy: true,
    },
  },
  {
    name: 'Docker',
    // DOCKER-USER holds the rules of the operator.
    pattern:
      /^(\S+ ){1,2}DOCKER(?!-USER)[- ]|^ip6? docker-bridges |^nat POSTROUTING -s \S+ ! -o (docker\d|br-[\da-f]{12}) -j /,
    withoutMasquerading:
      'start Docker with --ip-masq=false, or create its network with --opt com.docker.network.bridge.enable_ip_masquerade=false',
  },
  { name: 'fw4', pattern: /^inet fw4 / },
  { name: 'firewalld', pattern: /^\S+ firewalld / },
  { name: 'ufw', pattern: /^filter ufw6?-/ },
]

/** Programs that also write the policy or the last rule of a built-in chain, by the jumps that they put into it. */
const CHAIN_OWNERS = { ufw: /^-j ufw6?-/, firewalld: /^-j (INPUT|FORWARD)(_IN)?_ZONES$/ }

/**
 * Returns the program that has written a rule; `undefined` for the operator's own rules and unknown programs.
 * @param base the base chain from which the rule is reached
 */
export function ownerOf(rule: RuleName, base?: BaseChain): Owner | undefined {
  const named = (wanted: string) => OWNERS.find(({ name }) => name === wanted)
  if (guardedContainer(rule) !== null) return named('Docker')
  const owner = OWNERS.find(({ pattern }) => pattern.test(`${rule.table} ${rule.chain} ${rule.text}`))
  if (owner !== undefined || base === undefined) return owner
  const jumpsTo = (pattern: RegExp) => base.rules.some(({ name }) => pattern.test(name.text))
  if (rule.position === null && jumpsTo(CHAIN_OWNERS.ufw)) return named('ufw')
  const isOfZones = rule === base.rules.at(-1)?.name || /^(IN|FWDI?)_/.test(rule.chain)
  return isOfZones && jumpsTo(CHAIN_OWNERS.firewalld) ? named('firewalld') : undefined
}

/** Returns the container that a rule of Docker guards against routed packets; `null` for any other rule. */
export function guardedContainer({
  table,
  chain,
  text,
}: RuleName): { readonly address: string; readonly bridge: string } | null {
  const [, address, bridge] = DIRECT_ACCESS.map((form) => form.exec(`${table} ${chain} ${text}`)).find(Boolean) ?? []
  return address === undefined || bridge === undefined ? null : { address, bridge }
}
