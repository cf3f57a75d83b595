// The nftables rules of faults. Each fault has tables named after it, so that its counters survive other faults.
import { run } from '../../../host/command.ts'
import { loadRuleset, replaceTable } from '../../../host/firewall/nftables.ts'
import type { LabHost, LabState } from '../lab-state.ts'
import { UNDERLAY_INTERFACE } from '../plan.ts'
import { explainRefusedRule } from '../user-blockers.ts'

export interface FaultCount {
  /** A host, or its link in one direction: `link from host1`. */
  readonly where: string
  readonly effect: 'lost' | 'duplicated' | 'rewritten'
  readonly packets: number
}

export interface FaultChain {
  readonly namespace: string
  readonly family: 'netdev' | 'inet'
  /** `input priority 0` */
  readonly hook: string
  readonly rules: readonly string[]
  /** What the counters of its rules mean; absent without counters. */
  readonly counts?: Omit<FaultCount, 'packets'>
}

export interface Port {
  readonly namespace: string
  readonly device: string
}

/** Marks of frames that pass the egress hook of a port a second time. The kernel clears them at the end of the link. */
export const MARKS = { duplicated: 1, delayed: 2 } as const

/** The far end of a host's link: its port on the switch, or the interface of the other host. */
export function portOf({ switchNamespace, hosts }: Pick<LabState, 'switchNamespace' | 'hosts'>, host: LabHost): Port {
  if (switchNamespace !== null) return { namespace: switchNamespace, device: host.name }
  return { namespace: hosts.find(({ name }) => name !== host.name)!.namespace, device: UNDERLAY_INTERFACE }
}

/** A chain for the frames that a device receives or sends. The egress hook needs Linux 5.16. */
export function portChain(port: Port, hook: 'ingress' | 'egress', rules: readonly string[], priority = 0): FaultChain {
  const { namespace, device } = port
  return { namespace, family: 'netdev', hook: `${hook} device "${device}" priority ${priority}`, rules }
}

export function protocolOf(address: string): 'ip' | 'ip6' {
  return address.includes(':') ? 'ip6' : 'ip'
}

/** Holds the chains of an exercise: its name says nothing. */
export const HIDDEN_TABLE = 'site'

/** Creates or replaces the tables of that name. @throws FlanneletteError `host-command` */
export async function loadChains(table: string, chains: readonly FaultChain[]): Promise<void> {
  for (const { namespace, family, members } of tablesOf(chains)) {
    const body = members.map(({ hook, rules }, index) =>
      [`chain chain${index} {`, `type filter hook ${hook};`, ...rules, '}'].join('\n'),
    )
    await loadRuleset(replaceTable(family, table, body.join('\n')), { namespace }).catch(explainRefusedRule)
  }
}

/** Removes the tables of {@link loadChains}, if they exist. */
export async function removeChains(table: string, chains: readonly FaultChain[]): Promise<void> {
  for (const { namespace, family } of tablesOf(chains)) {
    await loadRuleset(replaceTable(family, table, ''), { namespace })
  }
}

/** The used part of libnftables-json(5). */
interface Listing {
  readonly nftables: readonly {
    readonly rule?: { table: string; chain: string; expr: readonly { counter?: { packets: number } }[] }
  }[]
}

/** Returns the sum of the counters of each chain; 0 for a chain that the operator has deleted. */
export async function countChains(table: string, chains: readonly FaultChain[]): Promise<FaultCount[]> {
  const tables = tablesOf(chains).map(async ({ namespace, family, members }) => {
    const listing = JSON.parse(await run(['nft', '--json', 'list', 'ruleset', family], { namespace })) as Listing
    const rules = listing.nftables.flatMap(({ rule }) => (rule?.table === table ? rule : []))
    return members.flatMap(({ counts }, index) => {
      const statements = rules.flatMap(({ chain, expr }) => (chain === `chain${index}` ? expr : []))
      const packets = statements.reduce((sum, { counter }) => sum + (counter?.packets ?? 0), 0)
      return counts === undefined ? [] : { ...counts, packets }
    })
  })
  return (await Promise.all(tables)).flat()
}

/** One table for each namespace; the chains of a fault have one family. */
function tablesOf(chains: readonly FaultChain[]) {
  return [...new Set(chains.map(({ namespace }) => namespace))].map((namespace) => {
    const members = chains.filter((chain) => chain.namespace === namespace)
    return { namespace, family: members[0]!.family, members }
  })
}
