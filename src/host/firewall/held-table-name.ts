// The name of the copy of a table that a daemon holds, for that daemon and for the tools that skip the copy.

/**
 * Two daemons run during a takeover, so the name has the process ID. It ends in a blank, which nft prints but does not read. So
 * a file from `nft list ruleset` still loads: it creates another table, which ends with that nft.
 */
export function heldCopyName(table: string): string {
  return `${table}-held-${process.pid} `
}

export function isHeldCopy(table: string): boolean {
  return /\bflannel(-ipv[46]-\d+|ette-names-nat)-held-\d+ $/.test(table)
}
