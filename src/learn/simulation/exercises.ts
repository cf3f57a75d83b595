// The exercises that need no kernel: the fault that a seed selects, its repair, and the traffic that checks a cluster.
import { formatIpv4, IPV4_OVERHEAD_BYTES } from '../../../dataplane/index.ts'
import { type ClusterState, drawMac, type HostState, initialState, POD_NETWORK } from './cluster-state.ts'
import { type Draw, drawsOf } from './random.ts'
import type { Action, Scenario, Send } from './scenario.ts'

type Change = Exclude<Action, Send>
type Script = Readonly<Record<'fault' | 'solution', Change[]>>

/** In the order of difficulty, and with the numbers that they have in the lab. */
export const SIMULATED_EXERCISES = ['port', 'lease', 'vni', 'mac', 'spoof', 'mtu'] as const
export type SimulatedExercise = (typeof SIMULATED_EXERCISES)[number]

const SCRIPTS: Record<SimulatedExercise, (victim: HostState, draw: Draw, state: ClusterState) => Script> = {
  port: ({ name }) => ({
    fault: [{ kind: 'link', from: '*', to: name, isBlocked: true }],
    solution: [{ kind: 'link', from: '*', to: name, isBlocked: false }],
  }),
  lease: ({ name: host }) => ({ fault: [{ kind: 'expire-lease', host }], solution: [{ kind: 'renew-lease', host }] }),
  vni: ({ name: host, settings: { vni } }, draw) => ({
    fault: [{ kind: 'configure', host, vni: vni + 1 + draw(4000) }],
    solution: [{ kind: 'configure', host, vni }],
  }),
  mac: ({ name: host, settings: { mac } }, draw) => ({
    fault: [{ kind: 'edit-lease', host, mac: drawMac(draw, 16 + draw(240)) }],
    solution: [{ kind: 'edit-lease', host, mac }],
  }),
  spoof: ({ members, subnet }, draw) => {
    const sendFrom = (base: number) =>
      members.slice(1).map(
        ({ name, address }): Change => ({
          kind: 'pod-source',
          pod: name,
          address: formatIpv4(base + address - subnet.address),
        }),
      )
    const unleased = POD_NETWORK.address + (220 + draw(30)) * 256
    return { fault: sendFrom(unleased), solution: sendFrom(subnet.address) }
  },
  mtu: ({ name }, draw, state) => {
    const mtuBytes = 1200 + 10 * draw(24)
    const innerBytes = mtuBytes - IPV4_OVERHEAD_BYTES.vxlan
    return {
      fault: [
        { kind: 'link', from: '*', to: name, mtuBytes },
        { kind: 'link', from: name, to: '*', mtuBytes },
      ],
      solution: state.map((host) => ({ kind: 'configure', host: host.name, mtuBytes: innerBytes })),
    }
  },
}

/** Three hosts, so that the faulty one differs from a majority. */
export function exerciseScenario(name: string, seed: number): Scenario {
  return { setup: { hosts: 3, encapsulation: 'vxlan', exercise: name }, seed, actions: [] }
}

/** `fault` has the hidden changes that precede the actions. `solution` repairs those, but no change of the learner. */
export function exerciseScript(scenario: Scenario): Script {
  const state = initialState(scenario)
  const draw = drawsOf(~scenario.seed)
  const name = SIMULATED_EXERCISES.find((known) => known === scenario.setup.exercise)
  return name === undefined ? { fault: [], solution: [] } : SCRIPTS[name](state[draw(state.length)]!, draw, state)
}

/** Returns the hosts whose source check was changed in the exercise that asks to keep it. No probe shows that. */
export function unguardedHosts(scenario: Scenario, state: ClusterState): string[] {
  if (scenario.setup.exercise !== 'spoof') return []
  const { sourceCheck } = initialState(scenario)[0]!.settings
  return state.filter(({ settings }) => settings.sourceCheck !== sourceCheck).map(({ name }) => name)
}

const PING_BYTES = 84

/**
 * For each ordered pair of hosts: a ping, a TCP segment as large as the MSS of both ends permits, and a ping as large as the
 * sender's MTU, which no MSS limits.
 */
export function exerciseProbes(state: ClusterState): Send[] {
  const between = (from: HostState, to: HostState): Send[] => {
    const pods = (index: 1 | 2) => ({ from: from.members[index].name, to: to.members[index].name })
    const sizeBytes = Math.min(from.settings.mtuBytes, to.settings.mtuBytes)
    return [
      { kind: 'send', protocol: 'icmp', ...pods(1), sizeBytes: PING_BYTES },
      { kind: 'send', protocol: 'tcp', ...pods(2), sizeBytes },
      { kind: 'send', protocol: 'icmp', ...pods(1), sizeBytes: from.settings.mtuBytes },
    ]
  }
  return state.flatMap((from) => state.flatMap((to) => (from === to ? [] : between(from, to))))
}
