// The copy of a table that a flush of all rules leaves alone.
// @module-tag firewall
import { release } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import { isKernelAtLeast } from '../../../dataplane/internal.ts'
import { HeldTable } from '../../../src/host/firewall/held-table.native.ts'
import { heldCopyName } from '../../../src/host/firewall/held-table-name.ts'
import { loadRuleset, replaceTable } from '../../../src/host/firewall/nftables.ts'
import { inNetwork } from '../../support/host/namespace-socket.ts'
import { execIn, ownNamespace } from '../../support/host/own-namespace.ts'

const TABLE = { family: 'ip', name: 'flannel-ipv4-1001' } as const

function tableWith(peers: number): string {
  const addresses = Array.from({ length: peers }, (_, index) => `10.0.${index >> 8}.${index & 255}`)
  const elements = peers === 0 ? '' : `elements = { ${addresses.join()} };`
  const body = `set peers { type ipv4_addr; ${elements} }
    chain pods {
      type filter hook prerouting priority 20; policy accept;
      ct status dnat ct original ip daddr != 244.0.0.0/8 return
      iifname "cni*" fib saddr . iif oif exists return
      icmp type { 0, 3 } return
      udp dport 8472 @th,96,24 1 ip saddr != @peers counter drop
    }`
  return replaceTable(TABLE.family, TABLE.name, body)
}

test('the copy has the rules of its original, and ends only with its socket', async (context) => {
  if (!isKernelAtLeast(release(), [5, 12, 0])) context.skip('not applicable: tables have no owner before Linux 5.12')
  const namespace = ownNamespace()
  const listing = () => execIn(namespace, 'nft', 'list', 'ruleset')
  const held = inNetwork(namespace, () => new HeldTable(TABLE, heldCopyName(TABLE.name)))
  const update = () => inNetwork(namespace, () => held.update())
  onTestFinished(() => {
    held.close()
    expect(listing()).toBe('')
  })
  const fromSet = (text: string) => text.slice(text.indexOf('set peers'))

  for (const peers of [0, 5000, 2]) {
    await loadRuleset(tableWith(peers), { namespace })
    const original = execIn(namespace, 'nft', 'list', 'table', TABLE.family, TABLE.name)
    expect(update()).toBe(true)
    execIn(namespace, 'nft', 'flush', 'ruleset')
    expect(fromSet(listing())).toBe(fromSet(original).replace(/priority .*?;/, 'priority 21;'))
  }

  const saved = listing()
  expect(update(), 'without an original').toBe(false)
  await loadRuleset(`flush ruleset\n${saved}`, { namespace })
  expect(listing()).toBe(saved)
})
