// Firewall programs that answer as on a kernel without some of its modules. What they do not refuse goes to the real programs.
import { existsSync, writeFileSync } from 'node:fs'
import { temporaryDirectory } from '../host/temporary-directory.ts'

/**
 * `nft-compat`: iptables-nft cannot masquerade. `legacy`: iptables-legacy has no tables. `nft-filter`: nft cannot write filter
 * chains. The others are missing for all programs.
 */
export type Lack = Match | 'random-fully' | 'nat' | 'mangle' | 'nftables' | 'nft-compat' | 'nft-filter' | 'legacy'

type Match = 'comment' | 'mark' | 'addrtype' | 'conntrack' | 'rpfilter' | 'u32'

type Variant = 'nft' | 'legacy'

function realPath(program: string): string {
  return ['/usr/sbin', '/sbin'].map((directory) => `${directory}/${program}`).find(existsSync)!
}

function fail(message: string, exitCode: number): string {
  return `{ echo "${message}" >&2; exit ${exitCode}; }`
}

/** The shell variable `all` has the arguments and the input. */
function refuse(text: string, message: string, exitCode = 1): string {
  return `case "$all" in *'${text}'*) ${fail(message, exitCode)};; esac`
}

function iptablesRefusals(variant: Variant, lacks: readonly Lack[]): string[] {
  if (variant === 'nft' && lacks.includes('nftables')) {
    return [fail('iptables: Failed to initialize nft: Protocol not supported', 1)]
  }
  const noExtension = (name: string) => `Warning: Extension ${name} revision 0 not supported, missing kernel module?`
  const noTable = (name: string) => [
    refuse(`-t ${name}`, `can't initialize iptables table '${name}': Table does not exist (do you need to insmod?)`, 3),
    refuse(`*${name}`, `iptables-restore: unable to initialize table '${name}'`, 2),
  ]
  return lacks.flatMap((lack) => {
    if (lack === 'nftables' || lack === 'nft-filter') return []
    if (lack === 'mangle') return noTable('mangle')
    if (lack === 'random-fully') return refuse('--random-fully', 'iptables-restore: line 9 failed')
    if (lack === 'legacy') return variant === 'legacy' ? ['nat', 'filter', 'mangle'].flatMap(noTable) : []
    if (lack === 'nat' && variant === 'legacy') return noTable('nat')
    if (lack !== 'nat' && lack !== 'nft-compat') return refuse(`-m ${lack} `, noExtension(lack))
    return variant === 'nft' ? refuse('-j MASQUERADE', noExtension('MASQUERADE'), 4) : []
  })
}

function nftRefusals(lacks: readonly Lack[]): string[] {
  if (lacks.includes('nftables')) return [fail('Unable to initialize Netlink socket: Protocol not supported', 3)]
  const words: Partial<Record<Lack, string>> = {
    nat: 'masquerade',
    'nft-filter': 'type filter',
    conntrack: 'ct state',
    rpfilter: 'fib saddr',
  }
  const refused = lacks.flatMap((lack) => words[lack] ?? [])
  return refused.map((text) => refuse(text, 'Error: Could not process rule: No such file or directory'))
}

/**
 * Returns a directory for the front of PATH, in which `iptables` is the `selected` variant. The file `calls` in it gets a line
 * for each program that runs. A second call with the same directory changes the kernel.
 */
export function poorKernel(
  lacks: readonly Lack[],
  selected: Variant = 'nft',
  directory = temporaryDirectory(),
): string {
  const wrap = (name: string, real: string, refusals: readonly string[]) => {
    const lines = [
      '#!/bin/sh',
      `echo "${name} $*" >> ${directory}/calls`,
      'case "$0 $*" in *-restore*|*"-f -") input=$(cat);; esac',
      'all="$* $input"',
      ...refusals,
      `printf '%s\\n' "$input" | ${realPath(real)} "$@"`,
    ]
    writeFileSync(`${directory}/${name}`, `${lines.join('\n')}\n`, { mode: 0o755 })
  }
  const variants = { '': selected, '-nft': 'nft', '-legacy': 'legacy' } as const
  for (const program of ['iptables', 'ip6tables']) {
    for (const [alternative, variant] of Object.entries(variants)) {
      for (const suffix of ['', '-restore', '-save']) {
        wrap(`${program}${alternative}${suffix}`, `${program}-${variant}${suffix}`, iptablesRefusals(variant, lacks))
      }
    }
  }
  wrap('nft', 'nft', nftRefusals(lacks))
  return directory
}
