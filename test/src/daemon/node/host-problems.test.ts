// What makes rules ineffective: whether iptables sees bridged packets, and chains of other programs that drop.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parsePrefix } from '../../../../dataplane/index.ts'
import { bridgeNetfilterProblem, droppingRules } from '../../../../src/daemon/node/host-problems.ts'
import { podFlows } from '../../../../src/host/flows.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'
import { savedRules } from '../../../support/firewall/described-host.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test('each family has its setting, and only families of this node count', () => {
  const directory = temporaryDirectory()
  const both = bridgeNetfilterProblem(['ipv4', 'ipv6'], directory)
  expect(both?.message).toContain(`${directory}/bridge-nf-call-iptables, no ${directory}/bridge-nf-call-ip6tables`)
  expect(commandsOfSteps(both)).toContain('modprobe br_netfilter')
  writeFileSync(`${directory}/bridge-nf-call-iptables`, '0\n')
  expect(bridgeNetfilterProblem(['ipv4'], directory)).toBeNull()
  expect(bridgeNetfilterProblem(['ipv4', 'ipv6'], directory)?.message).toContain('bridge-nf-call-ip6tables')
})

test('a rule that drops packets of pods is reported once, a policy behind accepting rules is not', () => {
  const pods = {
    family: 'ipv4',
    network: parsePrefix('10.244.0.0/16')!,
    subnet: parsePrefix('10.244.0.0/24')!,
    bridge: 'cni0',
  } as const
  const flows = podFlows(pods, { device: 'flannel.1', gateway: null })
  const accept = '-A FORWARD -s 10.244.0.0/16 -j ACCEPT'
  expect(droppingRules(flows, savedRules('ipv4', ':FORWARD DROP', accept))).toEqual([])
  expect(droppingRules(flows, savedRules('ipv4', '-A FORWARD -j REJECT', accept))).toEqual([
    expect.stringMatching(
      /dropped by iptables filter FORWARD rule 1 \(-j REJECT\)\. .*: `iptables -I FORWARD -i cni0 -o flannel.1 /,
    ),
  ])
})
