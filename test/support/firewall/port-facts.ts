// The node 192.0.2.1 with two peers, of which 192.0.2.2 has a member of the store, behind a firewall that drops by default.
import type { PortFacts } from '../../../src/setup/closed-ports.ts'
import { healthy } from '../commands/doctor-facts.ts'
import { savedRules } from './described-host.ts'

/** @param accepted the matches of the rules that accept packets */
export function portFacts(...accepted: string[]): PortFacts {
  const facts = healthy()
  const ruleset = savedRules('ipv4', ':INPUT DROP', ...accepted.map((match) => `-A INPUT ${match} -j ACCEPT`))
  return {
    view: facts.view,
    links: facts.links,
    ruleset,
    storeUrls: ['192.0.2.1', '192.0.2.2', 'db1'].map((host) => `https://${host}:2479`),
  }
}
