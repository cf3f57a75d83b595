// The files from which `flannelette-unit protect` closes the pod network at each boot, before any interface is up and whether
// or not the daemon can start. They are plain input for `ip`, `nft` and iptables-restore, so that this needs no Node.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { formatPrefix, type Prefix } from '../../../dataplane/index.ts'
import { holdsAlready, writeFileAtomically } from '../../base/atomic-file.ts'
import { removeOwnFile } from '../../base/own-file.ts'
import type { FirewallCommand } from '../../host/firewall/rules.ts'

/** Has a pod network on each line, for its unreachable route. */
const NETWORKS_FILE = 'boot-networks'
/** `boot-PROGRAM` has the input of that program. */
const RULE_FILES = [
  'nft',
  ...['ip', 'ip6'].flatMap((ip) => ['', '-nft', '-legacy'].map((end) => `${ip}tables${end}-restore`)),
].map((program) => `boot-${program}`)

export const BOOT_FILES: readonly string[] = [NETWORKS_FILE, ...RULE_FILES]

/** Writes only what has changed, and removes the files that are not needed. @throws Error of the file system */
export function saveBootFiles(
  stateDirectory: string,
  networks: readonly Prefix[],
  commands: readonly Required<FirewallCommand>[],
): void {
  const texts = new Map([[NETWORKS_FILE, networks.map((network) => `${formatPrefix(network)}\n`).join('')]])
  for (const { argv, input } of commands) texts.set(`boot-${argv[0]}`, (texts.get(`boot-${argv[0]}`) ?? '') + input)
  for (const name of BOOT_FILES) {
    const path = join(stateDirectory, name)
    const text = texts.get(name) ?? ''
    if (text === '') removeOwnFile(path)
    else if (!holdsAlready(path, text)) writeFileAtomically(path, text, { mode: 0o644, durable: true })
  }
}

/** Returns whether an earlier start has written access rules. */
export function hasBootRules(stateDirectory: string): boolean {
  return RULE_FILES.some((name) => existsSync(join(stateDirectory, name)))
}
