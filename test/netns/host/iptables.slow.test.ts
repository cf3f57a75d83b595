// Both variants of iptables and ip6tables, and nftables, in a network namespace.
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { describe, expect, onTestFinished, test } from 'vitest'
import { parseIpv6Prefix, parsePrefix } from '../../../dataplane/wire/prefix.ts'
import { holdFileLock } from '../../../src/base/file-lock.ts'
import { FirewallRules, firewallRemovals } from '../../../src/host/firewall/firewall-rules.ts'
import { Iptables } from '../../../src/host/firewall/iptables.ts'
import { forwardRules, masqueradeRules } from '../../../src/host/firewall/rules.ts'
import { readRuleset } from '../../../src/host/firewall/verdict/read-ruleset.ts'
import { filterListing, IPV4, IPV6, natListing } from '../../support/host/firewall-listings.ts'
import { enterNetwork } from '../../support/host/namespace-socket.ts'
import { execIn, ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryPath } from '../../support/host/this-process.ts'

const NETWORKS = {
  ipv4: { family: 'ipv4', network: parsePrefix(IPV4.network)!, subnet: parsePrefix(IPV4.subnet)! },
  ipv6: { family: 'ipv6', network: parseIpv6Prefix(IPV6.network)!, subnet: parseIpv6Prefix(IPV6.subnet)! },
} as const
/** Held by every program that changes rules of the legacy variant. */
const LOCK = '/run/xtables.lock'

function list(namespace: string, program: string, table: string): string[] {
  return execIn(namespace, program, '-t', table, '-S').trimEnd().split('\n')
}

describe.each(['-nft', '-legacy'] as const)('iptables%s', (alternative) => {
  test.each(['ipv4', 'ipv6'] as const)(
    'writes the rules of family %s once, and removes no rules of other programs',
    async (family) => {
      const namespace = ownNamespace()
      const program = `${family === 'ipv4' ? 'iptables' : 'ip6tables'}${alternative}`
      const expected = family === 'ipv4' ? IPV4 : IPV6
      const wanted = [masqueradeRules(NETWORKS[family]), forwardRules(NETWORKS[family])]
      const iptables = new Iptables(family, { randomFully: true, alternative }, { namespace })
      expect(await iptables.sync(wanted)).toHaveLength(4)
      expect(list(namespace, program, 'nat')).toEqual(natListing(expected))
      expect(list(namespace, program, 'filter')).toEqual(filterListing(expected))
      expect(await iptables.sync(wanted)).toEqual([])
      execIn(namespace, program, '-A', 'FORWARD', '-j', 'ACCEPT')
      for (const { argv, input } of await iptables.removal()) {
        execFileSync('ip', ['netns', 'exec', namespace, ...argv], { input: input ?? '' })
      }
      expect(list(namespace, program, 'nat')).toEqual(natListing(expected).slice(0, 4))
      expect(list(namespace, program, 'filter')).toEqual([
        ...filterListing(expected).slice(0, 3),
        '-A FORWARD -j ACCEPT',
      ])
      expect(await iptables.removal()).toEqual([])
    },
  )
})

test.each(['iptables', 'nftables'] as const)('exceptions come before the masquerade rule with %s', async (mode) => {
  const namespace = ownNamespace()
  const unmasqueraded = [
    parsePrefix('192.0.2.0/24')!,
    parsePrefix('198.51.100.7/32')!,
    parseIpv6Prefix('fd00:56::/64')!,
  ]
  const networks = [NETWORKS.ipv4, NETWORKS.ipv6]
  const options = { networks, mode, masquerade: true, unmasqueraded, forward: false, randomFully: true }
  const firewall = new FirewallRules(options, { namespace })
  expect((await firewall.sync()).failures).toEqual([])
  expect(await firewall.sync()).toEqual({ repaired: [], failures: [] })
  const command = mode === 'iptables' ? ['iptables', '-t', 'nat', '-S', 'FLANNEL-POSTRTG'] : ['nft', 'list', 'ruleset']
  const listing = execIn(namespace, ...command)
  expect(listing).toMatch(
    /192\.0\.2\.0\/24[^\n]*return[^\n]*\n[^\n]*198\.51\.100\.7[^\n]*return[^\n]*\n[^\n]*masquerade/i,
  )
  // The next daemon does not write it again.
  if (mode === 'iptables') expect((await new FirewallRules(options, { namespace }).sync()).repaired).toEqual([])
})

test('rules of a variant that is no longer used are found and removed; reading makes no tables', async () => {
  const namespace = ownNamespace()
  const legacyTables = () => execIn(namespace, 'cat', '/proc/net/ip_tables_names')
  const options = { networks: [NETWORKS.ipv4], masquerade: true, forward: true, randomFully: true }
  const firewall = new FirewallRules({ ...options, mode: 'nftables' }, { namespace })
  const legacy = new Iptables('ipv4', { alternative: '-legacy' }, { namespace })
  await firewall.removeStale()
  const leave = enterNetwork(namespace)
  expect([(await readRuleset().finally(leave)).chains, legacyTables()]).toEqual([[], ''])
  await legacy.sync([masqueradeRules(NETWORKS.ipv4)])
  await new Iptables('ipv4', { alternative: '-nft' }, { namespace }).sync([forwardRules(NETWORKS.ipv4)])
  expect((await firewall.removeStale()).commands).toHaveLength(2)
  expect(list(namespace, 'iptables-legacy', 'nat')).toEqual(natListing(IPV4).slice(0, 4))
  expect(list(namespace, 'iptables-nft', 'filter')).toEqual(filterListing(IPV4).slice(0, 3))
})

test.each(['iptables', 'nftables'] as const)(
  'two instances have separate rules with %s, and those of a third, which does not run, are removed',
  async (mode) => {
    const namespace = ownNamespace()
    const options = { networks: [NETWORKS.ipv4], masquerade: true, forward: true, randomFully: true, mode }
    const firewalls = [1, 2, 3].map((instance) => new FirewallRules({ ...options, instance }, { namespace }))
    for (const firewall of firewalls) await firewall.sync()
    const suffixes = () => {
      const command = mode === 'iptables' ? ['iptables-save'] : ['nft', 'list', 'tables']
      const names = execIn(namespace, ...command).matchAll(
        mode === 'iptables' ? /^:FLANNEL-FWD(\S*)/gm : /flannel-ipv4(\S*)$/gm,
      )
      return [...names].map(([, suffix]) => suffix).sort()
    }
    expect(suffixes()).toEqual(['', '-2', '-3'])
    for (const firewall of firewalls) expect(await firewall.sync()).toEqual({ repaired: [], failures: [] })
    await firewalls[0]!.removeStale(new Set([2]))
    expect(suffixes()).toEqual(['', '-2'])
    await firewalls[0]!.remove()
    expect(suffixes()).toEqual(['-2'])
    expect(await firewalls[1]!.sync()).toEqual({ repaired: [], failures: [] })
    expect((await firewallRemovals({ namespace }, new Set([2]))).commands).toEqual([])
    expect((await firewallRemovals({ namespace })).commands).not.toEqual([])
  },
)

test('another process that changes rules is waited for', async () => {
  const namespace = ownNamespace()
  // Other tests of the run may hold it.
  const release = await holdFileLock(LOCK, 30_000)
  expect(release).not.toBeNull()
  let done = false
  const writing = new Iptables('ipv4', { alternative: '-legacy' }, { namespace })
    .sync([forwardRules(NETWORKS.ipv4)])
    .then(() => {
      done = true
    })
  await pause(300)
  expect(done).toBe(false)
  release?.()
  await writing
  expect(list(namespace, 'iptables-legacy', 'filter')).toEqual(filterListing(IPV4))
})

test.each([
  ['nft', 1],
  ['legacy', 60],
])(
  'iptables-%s lists unchanged rules in %i of 60 syncs, and repairs a change in the next',
  async (variant, listings) => {
    const namespace = ownNamespace()
    const bin = temporaryPath(process.env.PATH!)
    for (const suffix of ['', '-restore']) {
      const script = `#!/bin/sh\necho "$@" >> ${bin}/calls\nexec iptables-${variant}${suffix} "$@"\n`
      writeFileSync(`${bin}/iptables${suffix}`, script, { mode: 0o755 })
    }
    onTestFinished(enterNetwork(namespace))
    const rules = new FirewallRules({ mode: 'iptables', networks: [NETWORKS.ipv4], masquerade: false, forward: true })
    await rules.sync()
    // The first write has changed the generation.
    await rules.sync()
    writeFileSync(`${bin}/calls`, '')
    for (let count = 0; count < 60; count++) expect(await rules.sync()).toEqual({ repaired: [], failures: [] })
    expect(readFileSync(`${bin}/calls`, 'utf8').match(/-S FORWARD/g)).toHaveLength(listings)
    execIn(namespace, 'iptables', '-F', 'FLANNEL-FWD')
    await rules.sync()
    expect(list(namespace, 'iptables', 'filter')).toEqual(filterListing(IPV4))
  },
)
