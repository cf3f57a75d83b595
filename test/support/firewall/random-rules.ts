// Random rule sets for iptables (both variants) and nftables, written without regard to what the verdict's model reads.
// Their values are near those of the packets of firewall-host.ts, so that about half of all matches hold.

import type { IpFamily } from '../../../src/base/ip-family.ts'
import { ADDRESSES, type RuleFile } from './firewall-host.ts'

/** Share of matches that no model can decide from a listing: rates, times, lengths, payloads, chance. */
const UNDECIDABLE_SHARE = 0.06

// In a template, `[a|b]` is one of the alternatives, and `$NAME` one of the values of that name.
const IPTABLES = {
  /** At most one of each row in a rule. */
  matches: [
    '[|! ]-s $PREFIX',
    '[|! ]-d $PREFIX',
    '[|! ]-i [$DEVICE|eth+|cni+]',
    '[|! ]-o [$DEVICE|eth+|fl+]',
    '[[|! ]-p [udp|tcp|$ICMP|sctp|47]|-p [udp|tcp] [|! ]--[d|s]port [$PORT|8000:9000|1024:65535]|-p [udp|tcp] -m multiport [|! ]--[d|s|]ports $PORT,1:100|-p tcp [|! ][--syn|--tcp-flags ALL NONE|--tcp-flags SYN,RST SYN]|-p $ICMP [|! ]--$ICMP-type [echo-request|echo-reply|3/1]]',
    '-m conntrack [|! ]--ctstate [NEW|RELATED,ESTABLISHED|INVALID|UNTRACKED|NEW,DNAT|DNAT]',
    '-m state --state [NEW|ESTABLISHED]',
    '-m [mark|connmark] [|! ]--mark [0|1|0x4000/0x4000|0/1]',
    '-m iprange [|! ]--[src|dst]-range $RANGE',
    '-m addrtype [|! ]--[src|dst]-type [LOCAL|MULTICAST]',
    '[-m pkttype --pkt-type [unicast|broadcast]|-m comment --comment ["not -j DROP"|-j|"a \\" ! b"]]',
  ],
  undecidable:
    '-m [limit --limit 5/s|statistic --mode random --probability 0.5|time --timestart 06:00 --timestop 18:00|length --length 0:60|string --algo bm --string x|recent --rcheck|u32 --u32 0&0xff=0:50]',
  targets:
    '-j [ACCEPT|ACCEPT|ACCEPT|RETURN|NFLOG|MARK --[set|or|xor]-mark [1|0x4000]|CONNMARK --[save-mark|restore-mark|set-mark 1]]',
  tables: {
    filter: { hooks: ['INPUT', 'FORWARD', 'OUTPUT'], targets: '-j [DROP|REJECT]' },
    mangle: { hooks: ['PREROUTING', 'FORWARD', 'OUTPUT', 'POSTROUTING'], targets: '-j [DROP|MARK --set-mark 1]' },
    raw: { hooks: ['PREROUTING', 'OUTPUT'], targets: '-j [DROP|NOTRACK|CT --notrack]' },
    nat: { hooks: ['POSTROUTING'], targets: '-j MASQUERADE' },
  },
}

const NFT = {
  matches: [
    '$IP saddr [|!= ][$PREFIX|$RANGE|@hosts|{ $ADDRESS, $FAR }]',
    '$IP daddr [|!= ][$PREFIX|$RANGE|@hosts]',
    '[iif [|!= ]$DEVICE|iifname [|!= ][$DEVICE|"eth*"|{ $DEVICE, wg0 }]]',
    '[oif [|!= ]$DEVICE|oifname [|!= ][$DEVICE|"fl*"]]',
    '[meta l4proto [|!= ][udp|tcp|sctp|{ tcp, $ICMP }]|[udp|tcp] [d|s]port [[|!= |< |>= ]$PORT|[|!= ]8000-9000|{ $PORT, 1-20 }]|$IP saddr . udp dport [|!= ]{ $ADDRESS . $PORT }|tcp flags [syn|!= syn|syn / syn,ack|& syn == 0]|$ICMP type [|!= ][echo-request|time-exceeded]|meta l4proto { tcp, udp } th dport $PORT]',
    'ct [state [new|!= new|established,related|invalid|{ new, untracked }|!= { established, related }]|status [dnat|& dnat == 0]]',
    '[meta|ct] mark [0|1|!= 1|& 0x4000 != 0|& 1 == 0]',
    '[fib [s|d]addr type [|!= ][local|unicast]|meta pkttype [host|broadcast]]',
  ],
  undecidable:
    '[limit rate [|over ]5/second|numgen random mod 2 0|meta hour "06:00"-"18:00"|meta length < 60|meta skuid 0|meta cpu 0|@nh,64,8 64]',
  targets:
    '[accept|accept|counter accept|return|continue|log group 1|meta mark set [1|mark or 0x4000|mark xor 1|ct mark][| accept]|ct mark set [1|mark]|ct state vmap { established : accept, invalid : drop }|iifname vmap { $DEVICE : [accept|drop|return] }]',
  tables: [
    {
      type: 'filter',
      hooks: ['input', 'forward', 'output'],
      priority: '[0|0|10|-10]',
      targets: '[drop|reject|reject with $ICMP admin-prohibited]',
    },
    { type: 'filter', hooks: ['input', 'forward', 'output'], priority: '0', targets: 'drop' },
    { type: 'filter', hooks: ['prerouting', 'postrouting'], priority: '[-300|-150|0|200]', targets: '[drop|notrack]' },
    { type: 'filter', hooks: ['ingress device [eth0|cni0]'], priority: '0', targets: 'drop' },
    { type: 'nat', hooks: ['postrouting'], priority: '[100|110|-50]', targets: 'masquerade' },
  ],
}

/** The undecidable matches that give the same result for the same packet at any time. */
const REPEATABLE = {
  iptables: '-m [length --length 0:60|u32 --u32 0&0xff=0:50]',
  nft: '[meta length < 60|@nh,64,8 64]',
}

/** A chain jumps only to later ones. */
const USER_CHAINS = ['one', 'two', 'three', 'four']

export class RandomRules {
  readonly #random: () => number
  readonly #family: IpFamily
  readonly #values: Readonly<Record<string, readonly string[]>>
  readonly #isRepeatable: boolean
  /** Number of undecidable matches written so far. */
  undecidable = 0

  /**
   * @param random numbers in [0, 1)
   * @param isRepeatable true for rules that depend on neither chance nor time
   */
  constructor(random: () => number, family: IpFamily, isRepeatable = false) {
    this.#isRepeatable = isRepeatable
    this.#random = random
    this.#family = family
    const networks = Object.values(ADDRESSES[family])
    const addresses = networks.flatMap((network) => [`${network}1`, `${network}2`])
    const isIpv4 = family === 'ipv4'
    const lengths = isIpv4 ? [8, 13, 24, 31] : [16, 45, 64, 127]
    this.#values = {
      ADDRESS: addresses,
      FAR: [isIpv4 ? '172.16.0.0/12' : 'fe80::/10'],
      PREFIX: [...addresses, ...networks.flatMap((network) => lengths.map((length) => `${network}0/${length}`))],
      RANGE: networks.map((network) => `${network}2-${network}9`),
      DEVICE: ['eth0', 'cni0', 'flannel.1', 'lo'],
      PORT: ['8472', '8472', '8473', '53'],
      IP: [isIpv4 ? 'ip' : 'ip6'],
      ICMP: [isIpv4 ? 'icmp' : 'icmpv6'],
    }
  }

  /** Returns the rules of one program, or of several that filter side by side. */
  files(): RuleFile[] {
    const programs = this.#expand('[legacy|legacy|nft|nft|native|native|native|legacy nft|nft native|legacy native]')
    return programs.split(' ').map((variant) => {
      if (variant === 'native') return { program: 'nft', text: this.#nftTable('site') + this.#nftTable('vendor') }
      const tables = ['filter', this.#pick(['mangle', 'raw', 'nat'] as const)] as const
      const text = tables.map((table) => this.#iptablesTable(table)).join('')
      return { program: this.#expand(`$IPtables-${variant}`), text }
    })
  }

  #iptablesTable(table: keyof typeof IPTABLES.tables): string {
    const { hooks, targets } = IPTABLES.tables[table]
    const policy = table === 'filter' ? '[ACCEPT|ACCEPT|ACCEPT|DROP]' : 'ACCEPT'
    const heads = [
      ...hooks.map((hook) => `:${hook} ${this.#expand(policy)}`),
      ...USER_CHAINS.map((name) => `:${name} -`),
    ]
    const rules = [...hooks, ...USER_CHAINS].flatMap((chain) => {
      const isRefused = (match: string) =>
        (match.includes(']-i ') && /OUTPUT|POST/.test(chain)) || (match.includes(']-o ') && /INPUT|PRE/.test(chain))
      const undecidable = this.#isRepeatable ? REPEATABLE.iptables : IPTABLES.undecidable
      const grammar = { ...IPTABLES, undecidable, matches: IPTABLES.matches.filter((match) => !isRefused(match)) }
      return this.#rules(chain, grammar, targets, '-[j|j|g]').map((rule) => `-A ${chain} ${rule}`)
    })
    return [`*${table}`, ...heads.map((head) => `${head} [0:0]`), ...rules, 'COMMIT\n'].join('\n')
  }

  #nftTable(name: string): string {
    const { type, hooks, priority, targets } = this.#pick(NFT.tables)
    const isIngress = hooks[0]!.startsWith('ingress')
    const rulesOf = (chain: string) => {
      const grammar = this.#isRepeatable ? { ...NFT, undecidable: REPEATABLE.nft } : NFT
      const rules = this.#rules(chain, grammar, targets, '[jump|jump|goto]')
      return rules.filter((rule) => !isIngress || !/\b(ct|fib) /.test(rule)).join('\n')
    }
    const chains = hooks.map((hook, index) => {
      const head = this.#expand(
        `type ${type} hook ${hook} priority ${priority}; policy [accept|accept|accept|accept|accept|drop]`,
      )
      return `chain base${index} { ${head};\n${rulesOf('')}\n}`
    })
    return [
      this.#expand(`table [inet|${isIngress ? 'netdev' : '$IP'}] ${name} {`),
      this.#expand(`set hosts { type ${this.#family}_addr; flags interval; elements = { $PREFIX, $FAR }; }`),
      ...USER_CHAINS.toReversed().map((chain) => `chain ${chain} {\n${rulesOf(chain)}\n}`),
      ...chains,
      '}\n',
    ].join('\n')
  }

  #rules(chain: string, grammar: Omit<typeof NFT, 'tables'>, ownTargets: string, jump: string): string[] {
    const later = USER_CHAINS.slice(USER_CHAINS.indexOf(chain) + 1)
    const targets = [grammar.targets, ownTargets, ...(later.length > 0 ? [`${jump} [${later.join('|')}]`] : [])]
    return Array.from({ length: this.#pick([0, 1, 2, 3, 4, 5]) }, () => {
      const matches = new Set(
        Array.from({ length: this.#pick([0, 1, 1, 1, 2, 2, 2, 3]) }, () =>
          this.#random() < UNDECIDABLE_SHARE ? grammar.undecidable : this.#pick(grammar.matches),
        ),
      )
      if (matches.has(grammar.undecidable)) this.undecidable++
      return this.#expand([...matches, this.#pick(targets)].join(' '))
    })
  }

  #expand(template: string): string {
    const text = template.replace(/\[([^[\]]*)\]/g, (_, list: string) => this.#pick(list.split('|')))
    if (text !== template) return this.#expand(text)
    return text.replace(/\$([A-Z]+)/g, (_, name: string) => this.#pick(this.#values[name]!))
  }

  #pick<T>(values: readonly T[]): T {
    return values[Math.floor(this.#random() * values.length)]!
  }
}
