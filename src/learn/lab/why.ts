// `why` for a whole lab: pods, hosts, and the bridges between them are read from their namespaces.

import { usageError } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import { withOwnProgram } from '../../base/own-program.ts'
import { run } from '../../host/command.ts'
import { linkWithAddress } from '../../host/links.ts'
import { NAMED_NAMESPACES } from '../../host/pod-namespaces.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { EMPTY_HOST, HOST_PARTS, readHost } from '../../host/snapshot.ts'
import { isGroup } from '../../multicast/flows.ts'
import { findListeners } from '../../multicast/pod-groups.ts'
import { RELAY_SOCKET, type RelayReport } from '../../multicast/relay-report.ts'
import { askNodeView } from '../../tools/node/node-view.ts'
import { explainGroup } from '../../tools/why/group.ts'
import { enterKernel } from '../../tools/why/hops/forwarding.ts'
import type { Followed } from '../../tools/why/hops/hop.ts'
import type { PathNode } from '../../tools/why/hops/hop-list.ts'
import type { Recording } from '../../tools/why/hops/recording.ts'
import type { ImaginedPacket } from '../../tools/why/packet.ts'
import type { PacketPath } from '../../tools/why/path.ts'
import { addressIn, groupPacketOf, observedIn, type PacketOptions, packetOf } from '../../tools/why/question.ts'
import { followRecording } from '../../tools/why/recorded.ts'
import { type Departure, type Position, type Stack, stackOf } from '../../tools/why/stack.ts'
import { explainPath, type Scope, type WhyResult } from '../../tools/why/walk.ts'
import { SOURCE_CHECK_TABLE } from './cloud/router.ts'
import { refuseWhyIfOff } from './exercises/why-off.ts'
import type { Lab } from './lab.ts'
import { hostFiles, readLabState } from './lab-state.ts'
import { crossLink } from './why/link.ts'
import { memberWith, SWITCH } from './why/segment.ts'

/** Beginnings of the names of tables whose effect is known from the lab's state. */
const LAB_TABLES = ['netdev fault-', `netdev ${SOURCE_CHECK_TABLE}`]

/** `from` and `to` are members or addresses. @throws FlanneletteError */
export async function askLab(lab: Lab, from: string, to: string, flags: PacketOptions): Promise<WhyResult> {
  refuseWhyIfOff(lab.name)
  if (flags.iif !== undefined) {
    const remedy = 'Leave out --iif, or run the command on a host of the lab, with addresses in place of names.'
    throw usageError('--iif applies only to a single node, because a lab is followed from the sender', remedy)
  }
  if (isGroup(to)) return askGroup(lab, from, to, flags)
  const family = flags[6] || [from, to].some((word) => familyOf(word) === 'ipv6') ? 'ipv6' : 'ipv4'
  const scope = new LabScope(lab)
  const sender = (await hostInPodNetwork(lab, scope, addressIn(from))) ?? lab.endpoint(addressIn(from) ?? from, family)
  const packet = packetOf(sender.address, addressIn(to) ?? lab.endpoint(to, family).address, flags)
  const stack = await scope.stack(sender.name)
  if (addressIn(from) !== null) return explainPath(scope, packet, observedIn(flags, packet))
  // A host has several addresses, of which its route selects one.
  const route = await stack.kernel.routeDetails({ packet: { ...packet, source: undefined, direction: 'output' } })
  return explainPath(scope, { ...packet, source: route?.prefsrc ?? packet.source })
}

/** Returns the host that has this address of its subnet on its tunnel or its bridge. */
async function hostInPodNetwork(
  lab: Lab,
  scope: LabScope,
  address: string | null,
): Promise<{ readonly name: string; readonly address: string } | undefined> {
  if (address === null) return undefined
  const host = lab.hosts.find(({ subnet, ipv6Subnet }) =>
    [subnet, ipv6Subnet].some((own) => own && covers(own, address)),
  )
  return host && linkWithAddress(await scope.stack(host.name), address) && { name: host.name, address }
}

async function askGroup(lab: Lab, from: string, group: string, flags: PacketOptions): Promise<WhyResult> {
  const sender = lab.endpoint(addressIn(from) ?? from)
  const packet = groupPacketOf(sender.address, group, flags)
  const host = lab.pods.find(({ name }) => name === sender.name)?.host ?? sender.name
  const report = await askRelayIn(lab.namespace(host))
  const scope = new LabScope(lab)
  const otherPods = lab.pods
    .filter((pod) => pod.host !== host)
    .map(({ name, namespace }) => ({ name, netns: `${NAMED_NAMESPACES}/${namespace}`, podLink: { ifname: 'eth0' } }))
  const listeners = async () => (await findListeners(otherPods, group)).map(({ name }) => name)
  return explainGroup(await scope.stack(host), packet, report, { scope, listeners })
}

/** Resolves with `null` if no relay runs there. Only a process in its namespace sees its socket. */
async function askRelayIn(namespace: string): Promise<RelayReport | null> {
  const sockets = await run(['cat', '/proc/net/unix'], { namespace })
  if (!sockets.includes(RELAY_SOCKET.replace('\0', '@'))) return null
  return JSON.parse(await run(withOwnProgram(['flannelette', 'multicast', 'list', '--json']), { namespace }))
}

/** Follows a packet that engines of the lab have recorded. @throws FlanneletteError */
export async function followInLab(lab: Lab, recording: Recording): Promise<Followed> {
  const { stops, end } = await followRecording(new LabScope(lab), recording)
  const isWhyOff = readLabState(lab.name)?.exercise?.isWhyOff === true
  const lastObserved = stops.findLastIndex(({ evidence }) => evidence === 'observed')
  // An exercise without `why` shows only what a trace shows.
  const shown = isWhyOff ? stops.slice(0, Math.max(0, lastObserved) + 1) : stops
  return { stops: shown, end: shown.length === stops.length ? end : 'out-of-sight' }
}

class LabScope implements Scope {
  readonly lab: Lab
  readonly #stacks = new Map<string, Stack>()

  constructor(lab: Lab) {
    this.lab = lab
  }

  /** Reads a member once. */
  async stack(name: string): Promise<Stack> {
    const known = this.#stacks.get(name)
    if (known !== undefined) return known
    const { lab } = this
    const pathNode = this.#pathNodeOf(name)
    const view = pathNode.kind === 'host' ? await askNodeView(hostFiles(lab.name, name).stateDirectory) : null
    const where = { namespace: lab.namespace(name) }
    // The ports of the switch lead to hosts, of which a lab may have a hundred.
    const parts = HOST_PARTS.filter((part) => part !== 'podPorts' || pathNode.kind === 'host')
    const host = { ...EMPTY_HOST, ...(await readHost(parts, where)) }
    const read = await stackOf({ name, pathNode, view }, host, where)
    const chains = read.ruleset.chains.filter(
      (chain) => !LAB_TABLES.some((start) => chain.name.table.startsWith(start)),
    )
    const cloudTables = name === SWITCH ? new Set(lab.report().cloud?.linkTables).size : 0
    const stack = { ...read, isInLab: true, cloudTables, ruleset: { ...read.ruleset, chains } }
    this.#stacks.set(name, stack)
    return stack
  }

  async host(name: string): Promise<Stack> {
    return this.stack(this.lab.host(name).name)
  }

  /** The sender is a member that the request has reached, or the one that was given the address. */
  async start(path: PacketPath, packet: ImaginedPacket): Promise<Position | null> {
    const planned = memberWith(this.lab, packet.source)
    for (const name of [...this.#stacks.keys(), ...(planned === undefined ? [] : [planned])]) {
      const stack = await this.stack(name)
      if (linkWithAddress(stack, packet.source) !== undefined) return { stack, packet }
    }
    if (planned !== undefined) enterKernel(path.hopList, this.#pathNodeOf(planned))
    return path.at('lab', 'address').drop(`the sender has lost its address ${packet.source}`)
  }

  cross(path: PacketPath, departure: Departure): Promise<Position | null> {
    return crossLink(path, this, departure)
  }

  #pathNodeOf(name: string): PathNode {
    if (name === SWITCH) return { kind: 'router', name: 'router', host: 'router' }
    const pod = this.lab.pods.find((candidate) => candidate.name === name)
    return pod === undefined ? { kind: 'host', name, host: name } : { kind: 'pod', name, host: pod.host }
  }
}
