// What makes rules ineffective: whether iptables sees bridged packets, and chains of other programs that drop.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { bridgeNetfilterProblem, droppingChains } from '../../../../src/host/firewall/host-problems.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test('each family has its setting, and only families of this node count', () => {
  const directory = temporaryDirectory()
  const both = bridgeNetfilterProblem(['ip', 'ip6'], directory)
  expect(both?.message).toContain(`${directory}/bridge-nf-call-iptables, no ${directory}/bridge-nf-call-ip6tables`)
  expect(both?.remedy).toContain('modprobe br_netfilter')
  writeFileSync(`${directory}/bridge-nf-call-iptables`, '0\n')
  expect(bridgeNetfilterProblem(['ip'], directory)).toBeNull()
  expect(bridgeNetfilterProblem(['ip', 'ip6'], directory)?.message).toContain('bridge-nf-call-ip6tables')
})

const LISTING = `table ip filter {
	chain INPUT {
		type filter hook input priority filter; policy drop;
	}
	chain FORWARD {
		type filter hook forward priority filter; policy drop;
	}
}
table inet firewall {
	chain passing {
		type filter hook forward priority filter; policy accept;
	}
	chain crossing {
		type filter hook forward priority filter + 10; policy drop;
	}
}
`

test('forward chains whose policy is to drop are found; that of iptables is ours in its mode', () => {
  const other = 'chain crossing of table inet firewall'
  expect(droppingChains(LISTING, 'nftables')).toEqual(['chain FORWARD of table ip filter', other])
  expect(droppingChains(LISTING, 'iptables')).toEqual([other])
  expect(droppingChains('', 'nftables')).toEqual([])
})
