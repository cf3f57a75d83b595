// Makes ports of a lab's switch pass only the source addresses of the underlay, as a cloud or a hypervisor does.
import { onTestFinished } from 'vitest'
import { loadRuleset, replaceTable } from '../../../src/host/firewall/nftables.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'

const TABLE = 'source-filter'

/** Call inside a test. Resolves with the function that turns the filter off; the end of the test does so too. */
export async function filterSources(lab: Lab, ...hosts: string[]): Promise<() => Promise<void>> {
  const where = { namespace: lab.namespace('switch') }
  const chains = hosts.map((host) => {
    const rules = `ip saddr != ${lab.host(host).underlayAddress} drop; ip6 saddr fd00:10:244::/48 drop;`
    return `chain ${host} { type filter hook ingress device "${host}" priority 0; ${rules} }`
  })
  await loadRuleset(replaceTable('netdev', TABLE, chains.join('\n')), where)
  const turnOff = () => loadRuleset(replaceTable('netdev', TABLE, ''), where)
  onTestFinished(turnOff)
  return turnOff
}
