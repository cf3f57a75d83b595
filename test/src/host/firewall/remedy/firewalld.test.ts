// The devices that the remedies put into a zone. test/long/package/managers/ runs the commands.
import { expect, test } from 'vitest'
import { parsePrefix } from '../../../../../dataplane/index.ts'
import { firewalldSteps } from '../../../../../src/host/firewall/remedy/firewalld.ts'
import { passagesOf } from '../../../../../src/host/firewall/remedy/passage.ts'
import { type Flow, outsideFlow, podFlows, relayedFlows } from '../../../../../src/host/flows.ts'
import { commandsOfSteps } from '../../../../support/commands/remedy-steps.ts'
import { savedRules } from '../../../../support/firewall/described-host.ts'

function commandsFor(flows: readonly Flow[], ruleset = savedRules('ipv4')): string[] {
  return commandsOfSteps(firewalldSteps({ passages: passagesOf(flows), packet: flows[0]!.packet, ruleset }))
}

function remedyFor(bridge: string, device: string): string {
  const pods = { family: 'ipv4', network: parsePrefix('10.244.0.0/16')!, bridge } as const
  const flows = [...podFlows(pods, { device, gateway: null }), outsideFlow(pods, 'eth0')]
  return commandsFor(flows).join('\n')
}

test.each([
  ['docker-flannel', 'flannel.1', []],
  ['docker0', 'flannel-wg', []],
  ['br-0123456789ab', 'flannel.1', []],
  ['podman2', 'flannel.1', ['podman2']],
  ['cni-netns', 'eth0', ['cni-netns']],
])('between %s and %s the zone gets the overlay devices and %j', (bridge, device, added) => {
  expect(remedyFor(bridge, device).match(/(?<=--add-interface=)\S+/g)).toEqual(['flannel+', ...added])
})

test('only direct routes get a policy for packets from any zone', () => {
  expect(remedyFor('cni0', 'flannel.1')).not.toContain('--add-ingress-zone=ANY')
  expect(remedyFor('cni0', 'eth0')).toContain('--add-ingress-zone=ANY')
})

test("Docker's bridge is taken out of the zone", () => {
  expect(remedyFor('docker-flannel', 'flannel.1')).toContain('--remove-interface=docker-flannel')
})

test('a hub forwards only within the pod network', () => {
  const [network, from, to] = ['10.244.0.0/16', '10.244.2.0/24', '10.244.3.0/24'].map((text) => parsePrefix(text)!)
  const commands = commandsFor(relayedFlows(network!, 'flannel-wg', from!, to!))
  expect(commands.filter((command) => command.endsWith(" accept'"))).toEqual([
    expect.stringContaining('source address=10.244.0.0/16 destination address=10.244.0.0/16 accept'),
  ])
})
