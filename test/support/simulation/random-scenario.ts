// Random valid scenarios with every kind of action. Needs no Node, so that a browser can draw the same ones.
import { formatIpv4, formatPrefix } from '../../../dataplane/index.ts'
import { type ClusterState, drawMac, initialState } from '../../../src/learn/simulation/cluster-state.ts'
import { exerciseScenario, SIMULATED_EXERCISES } from '../../../src/learn/simulation/exercises.ts'
import { type Draw, drawsOf } from '../../../src/learn/simulation/random.ts'
import type { Action, Scenario, Send, Setup } from '../../../src/learn/simulation/scenario.ts'

function pick<const T>(draw: Draw, choices: readonly T[]): T {
  return choices[draw(choices.length)]!
}

/** Returns 4 to 11 actions. The first is a ping through the tunnel, so that no scenario is without a journey. */
export function randomScenario(seed: number): Scenario {
  const draw = drawsOf(seed)
  const plain: Setup = { hosts: 2 + draw(1 + draw(7)), encapsulation: draw(4) === 0 ? 'udp' : 'vxlan' }
  const setup = draw(8) === 0 ? exerciseScenario(pick(draw, SIMULATED_EXERCISES), seed).setup : plain
  const state = initialState({ setup, seed })
  const ping = { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes: 84 } as const
  const more = Array.from({ length: 3 + draw(8) }, () => (draw(2) === 0 ? randomSend : randomChange)(draw, state))
  return { setup, seed, actions: [ping, ...more] }
}

function randomSend(draw: Draw, state: ClusterState): Send {
  const { members, links } = pick(draw, state)
  const peer = pick(
    draw,
    state.filter(({ name }) => links.has(name)),
  )
  const unusual = [peer.name, members[1].name, formatIpv4(peer.subnet.address + draw(5)), '10.244.255.1', '192.0.2.1']
  return {
    kind: 'send',
    protocol: pick(draw, ['icmp', 'tcp', 'udp']),
    from: pick(draw, members).name,
    to: draw(6) === 0 ? pick(draw, unusual) : pick(draw, peer.members.slice(1)).name,
    sizeBytes: draw(100) === 0 ? 65535 : pick(draw, [28, 84, 28 + draw(1400), 1449 + draw(3), 28 + draw(4000)]),
    count: pick(draw, [1, 1, 3]),
    mayFragment: draw(2) === 0,
  }
}

function randomChange(draw: Draw, state: ClusterState): Action {
  const { name: host, members } = pick(draw, state)
  const other = pick(draw, state)
  const mac = pick(draw, [drawMac(draw, 0), other.settings.mac])
  const link = { kind: 'link', from: pick(draw, ['*', host]), to: pick(draw, ['*', other.name]) } as const
  return pick<Action>(draw, [
    { kind: 'configure', host, mtuBytes: 576 + draw(2000) },
    { kind: 'configure', host, sourceCheck: pick(draw, ['strict', 'peer', 'off']) },
    { kind: 'configure', host, ...pick(draw, [{ vni: 2 }, { port: 4789 }, { mac }]) },
    { kind: 'edit-lease', host, mac },
    { kind: 'edit-lease', host, subnet: pick(draw, [formatPrefix(other.subnet), '10.244.255.0/24', '0.0.0.0/0']) },
    { kind: 'edit-lease', host, publicIp: formatIpv4(other.underlayAddress + draw(2)) },
    { kind: 'expire-lease', host },
    { kind: 'renew-lease', host },
    { ...link, lossPercent: draw(50) },
    { ...link, duplicatePercent: draw(101), reorderPercent: draw(101) },
    { ...link, corruptPercent: draw(101) },
    { ...link, isBlocked: draw(2) === 0, mtuBytes: 1000 + draw(1000) },
    {
      kind: 'pod-source',
      pod: members[1].name,
      address: pick(draw, [formatIpv4(other.members[2].address), '192.0.2.1']),
    },
  ])
}
