// Which host has a shared name. Each host decides that from the claims that it knows: docs/names.md has the rules.
import type { Claims } from './name-list.ts'

/** The claims of each host, by the address of its name server. */
export type ClaimsByHost = ReadonlyMap<string, Claims>

export interface Ownership {
  /** By label, the hosts that claim it. */
  readonly claimants: ReadonlyMap<string, readonly string[]>
  /** By label, the host that has it. */
  readonly owners: ReadonlyMap<string, string>
}

/**
 * A name belongs to the one host that holds it. Two hosts can take a name only while they cannot reach each other. Then the
 * name stays where it has led before, and a host that has known neither has no owner for it.
 */
export function chooseOwners(hosts: ClaimsByHost, previous: Ownership['owners']): Ownership {
  const claimants = new Map<string, string[]>()
  for (const [host, claims] of hosts) {
    for (const label of claims.keys()) claimants.set(label, claimants.get(label)?.concat(host) ?? [host])
  }
  const owners = new Map<string, string>()
  for (const [label, all] of claimants) {
    const holders = all.filter((host) => hosts.get(host)!.get(label)!.isHeld)
    const candidates = holders.length > 0 ? holders : all
    const owner = holders.length === 1 ? holders[0] : candidates.find((host) => host === previous.get(label))
    if (owner !== undefined) owners.set(label, owner)
  }
  return { claimants, owners }
}

/** Returns the owners of the names that several hosts claim. */
export function contestedOwners({ claimants, owners }: Ownership): Map<string, string> {
  return new Map([...owners].filter(([label]) => claimants.get(label)!.length > 1))
}
