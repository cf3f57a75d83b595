// Compares the firewall verdict with what the kernel does to real packets.
import { expect } from 'vitest'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { readRuleset } from '../../../src/host/firewall/verdict/read-ruleset.ts'
import { type FirewallVerdict, firewallVerdict } from '../../../src/host/firewall/verdict/verdict.ts'
import type { DescribedPacket } from '../../../src/host/packet.ts'
import { seededRandom } from '../wire/seeded-random.ts'
import { COURSES, type Course, type Fate, FirewallHost, packetOn, type RuleFile } from './firewall-host.ts'
import { RandomRules } from './random-rules.ts'

const ALL_COURSES = Object.keys(COURSES) as Course[]

/** Returns a host without rules once packets pass on all its links. */
export async function readyHost(family: IpFamily): Promise<FirewallHost> {
  const host = await FirewallHost.enter()
  for (const course of ALL_COURSES) {
    await expect.poll(() => host.send(packetOn(course, family, { sourcePort: 1 }))()).toBe('arrived')
  }
  return host
}

/** Loads the rules, sends the packets, and returns the verdicts. Fails if a packet contradicts its verdict. */
export async function provenVerdicts(
  host: FirewallHost,
  files: readonly RuleFile[],
  packets: readonly DescribedPacket[],
) {
  const rules = files.map(({ program, text }) => `# ${program}\n${text}`).join('')
  await expect(host.load(files), rules).resolves.toBeUndefined()
  const fates = packets.map((packet) => host.send(packet))
  const ruleset = await readRuleset()
  expect(ruleset.unread, rules).toEqual([])
  const verdicts = packets.map((packet) => firewallVerdict(ruleset, packet))
  for (const [index, verdict] of verdicts.entries()) {
    const message = `${JSON.stringify([packets[index], verdict])}\n${rules}`
    if (verdict.kind === 'unknown') expect(verdict.rule, message).toBeDefined()
    // Masquerading gives a packet of the host the address that it has.
    const isOwn = packets[index]!.direction === 'output'
    const possible = fatesOf(verdict).map((fate) => (isOwn && fate === 'translated' ? 'arrived' : fate))
    if (!possible.includes(fates[index]!())) await expect.poll(fates[index]!, { message }).toBeOneOf(possible)
  }
  return verdicts
}

function fatesOf(verdict: FirewallVerdict): Fate[] {
  if (verdict.kind === 'unknown') return ['lost', 'arrived', 'translated']
  if (verdict.kind !== 'accepted') return ['lost']
  if (verdict.source.kind === 'unknown') return ['arrived', 'translated']
  return [verdict.source.kind === 'kept' ? 'arrived' : 'translated']
}

/** Compares 20 packets under each of `count` random rule sets, at most 2,000, and counts the verdicts. */
export async function compareRandomRules(family: IpFamily, count: number, seed: number) {
  const host = await readyHost(family)
  const random = new RandomRules(seededRandom(seed), family)
  const kinds = [{ protocol: 'udp' }, { protocol: 'tcp' }, { protocol: 'icmp' }, { state: 'established' }] as const
  let port = 10_000
  const rounds = Array.from({ length: count }, () =>
    ALL_COURSES.flatMap((course) => kinds.map((kind) => packetOn(course, family, { ...kind, sourcePort: port++ }))),
  )
  for (const reply of rounds.flat()) if (reply.state === 'established') host.send(requestOf(reply))
  const counts = { packets: 0, lost: 0, arrived: 0, translated: 0, unknown: 0, setsWithUndecidable: 0 }
  for (const packets of rounds) {
    const before = random.undecidable
    for (const verdict of await provenVerdicts(host, random.files(), packets)) {
      const [fate, ...more] = fatesOf(verdict)
      counts[more.length > 0 ? 'unknown' : fate!]++
      counts.packets++
    }
    if (random.undecidable > before) counts.setsWithUndecidable++
  }
  return counts
}

function requestOf(reply: DescribedPacket): DescribedPacket {
  return {
    ...reply,
    source: reply.destination,
    destination: reply.source,
    sourcePort: reply.destinationPort,
    destinationPort: reply.sourcePort,
    inputDevice: reply.outputDevice,
    outputDevice: reply.inputDevice,
  }
}
