// `why` for a whole lab: pods, hosts, and the bridges between them are read from their namespaces. The faults of links are
// taken from the lab's state, because their rules depend on chance and on lengths; so are the decisions of a cloud.

import { familyOf } from '../base/ip-family.ts'
import { shellCommand } from '../base/shell-command.ts'
import { isNftLiteral } from '../host/firewall/remedy/accept-rules.ts'
import { type ChainName, describeRule } from '../host/firewall/verdict/ruleset.ts'
import { bridgeVerdict } from '../host/firewall/verdict/verdict.ts'
import type { LinkInfo } from '../host/ip.ts'
import { covers } from '../host/routes/policy-rules.ts'
import { askNodeView } from '../tools/doctor/node-view.ts'
import type { Course } from '../tools/why/course.ts'
import { passFirewall } from '../tools/why/firewall.ts'
import { checkDevice } from '../tools/why/kernel.ts'
import { restoreBridged } from '../tools/why/nat.ts'
import type { ImaginedPacket } from '../tools/why/packet.ts'
import type { Departure, Position } from '../tools/why/position.ts'
import { addressIn, type PacketOptions, packetOf } from '../tools/why/question.ts'
import {
  linkNamed,
  linkWithAddress,
  neighbourEntry,
  readStack,
  routeDetails,
  type Stack,
  sysctlOf,
} from '../tools/why/stack.ts'
import type { Scope } from '../tools/why/walk.ts'
import { answerWhy, type WhyAnswer } from '../tools/why/walk.ts'
import { crossCloud } from './cloud/crossing.ts'
import { SOURCE_CHECK_TABLE } from './cloud/router.ts'
import { vpcInstanceOf } from './cloud/vpc.ts'
import type { Lab } from './lab.ts'
import { hostFiles, refuseWhyIfOff } from './lab-state.ts'

const SWITCH = 'switch'
/** Beginnings of the names of tables whose effect is known from the lab's state. */
const LAB_TABLES = ['netdev fault-', `netdev ${SOURCE_CHECK_TABLE}`]
/** A veth or a bridge passes frames that exceed the MTU by a VLAN tag (is_skb_forwardable). */
const VLAN_TAG_BYTES = 4

/** `from` and `to` are members or addresses. @throws FlanneletteError */
export async function askLab(lab: Lab, from: string, to: string, flags: PacketOptions): Promise<WhyAnswer> {
  refuseWhyIfOff(lab.name)
  const family = flags[6] || [from, to].some((word) => familyOf(word) === 'ipv6') ? 'ipv6' : 'ipv4'
  const sender = lab.endpoint(addressIn(from) ?? from, family)
  const packet = packetOf(sender.address, addressIn(to) ?? lab.endpoint(to, family).address, flags)
  const scope = new LabScope(lab)
  const stack = await scope.stack(sender.name)
  if (addressIn(from) !== null) return answerWhy(scope, packet)
  // A host has several addresses, of which its route selects one.
  const route = await routeDetails(stack, { packet: { ...packet, source: undefined, direction: 'output' } })
  return answerWhy(scope, { ...packet, source: route?.prefsrc ?? packet.source })
}

class LabScope implements Scope {
  readonly #lab: Lab
  readonly #stacks = new Map<string, Stack>()

  constructor(lab: Lab) {
    this.#lab = lab
  }

  /** Reads a member once. */
  async stack(name: string): Promise<Stack> {
    const known = this.#stacks.get(name)
    if (known !== undefined) return known
    const isHost = this.#lab.hosts.some((host) => host.name === name)
    const view = isHost ? await askNodeView(hostFiles(this.#lab.name, name).stateDirectory) : null
    const read = await readStack(name, this.#lab.namespace(name), view)
    const chains = read.ruleset.chains.filter(
      (chain) => !LAB_TABLES.some((start) => chain.name.table.startsWith(start)),
    )
    const stack = { ...read, ruleset: { ...read.ruleset, chains } }
    this.#stacks.set(name, stack)
    return stack
  }

  /** The caller has read the sender of the request, and the request has reached the sender of the reply. */
  async start(course: Course, packet: ImaginedPacket): Promise<Position | null> {
    const stack = [...this.#stacks.values()].find((one) => linkWithAddress(one, packet.source))
    return stack
      ? { stack, packet }
      : course.at('lab', 'address').stop(`the sender has lost its address ${packet.source}`)
  }

  async cross(course: Course, departure: Departure): Promise<Position | null> {
    const { stack, packet, link, nextHop } = departure
    const { bridgeOwner, members } = this.#segmentOf(departure)
    const record = course.at(stack.name, 'neighbour')
    const next = await this.#find(members, nextHop)
    if (next === undefined) {
      const notes = (stack.view?.status?.conflicts ?? []).map((conflict) => `leases conflict: ${conflict}`)
      const remedy = 'compare the address with those in flannelette lab status'
      return record.stop(`no neighbour on ${link.ifname} has the address ${nextHop}`, { notes, remedy })
    }
    const input = linkWithAddress(next, nextHop)!
    const { lladdr: mac = input.address, state } = neighbourEntry(stack, link.ifname, nextHop) ?? {}
    if (mac !== input.address) {
      const remedy = shellCommand('ip', 'neighbour', 'delete', nextHop, 'dev', link.ifname)
      // The kernel corrects a dynamic entry after some lost packets.
      const report = state?.includes('PERMANENT') ? record.stop : record.mayStop
      report(`the entry for ${nextHop} has ${mac}, but ${next.name} has ${input.address}`, { remedy })
    }
    if (bridgeOwner !== null) await crossBridge(course, await this.stack(bridgeOwner), [stack.name, next.name], packet)
    if (bridgeOwner === null || bridgeOwner === SWITCH) this.#checkFaults(course, departure, next)
    if (bridgeOwner === SWITCH) this.#checkCloud(course, departure, next)
    checkPort(course, next, input, packet)
    const isBridged = bridgeOwner !== null && ![stack.name, next.name].includes(bridgeOwner)
    const delivered = isBridged ? restoreBridged(course, await this.stack(bridgeOwner), packet) : packet
    course.at('link', 'cross').pass(`${packet.sizeBytes} bytes to ${input.ifname} of ${next.name}`)
    return { stack: next, packet: delivered, inputDevice: input.ifname }
  }

  /** Returns the members on the link of a device, and the one that has their bridge. */
  #segmentOf({ stack, link }: Departure): { bridgeOwner: string | null; members: string[] } {
    const { pods, hosts, options } = this.#lab.report()
    const owner = link.ifname === 'cni0' ? stack.name : pods.find(({ name }) => name === stack.name)?.host
    const others = (names: string[]) => names.filter((name) => name !== stack.name)
    if (owner !== undefined) {
      const names = pods.filter(({ host }) => host === owner).map(({ name }) => name)
      return { bridgeOwner: owner, members: others([owner, ...names]) }
    }
    const names = hosts.map(({ name }) => name)
    if (stack.name !== SWITCH && link.ifname !== 'eth0') return { bridgeOwner: null, members: [] }
    if (options.direct) return { bridgeOwner: null, members: others(names) }
    return { bridgeOwner: SWITCH, members: others([SWITCH, ...names]) }
  }

  /** Reads the member that was given the address first: a lab may have a hundred hosts. */
  async #find(members: readonly string[], address: string): Promise<Stack | undefined> {
    const { pods, hosts } = this.#lab
    const planned =
      pods.find((pod) => [pod.address, pod.ipv6Address].includes(address)) ??
      hosts.find((host) => [host.underlayAddress, host.underlayIpv6].includes(address))
    for (const name of [...members.filter((one) => one === planned?.name), ...members]) {
      const stack = await this.stack(name)
      if (linkWithAddress(stack, address) !== undefined) return stack
    }
    return undefined
  }

  #checkCloud(course: Course, { stack, packet }: Departure, next: Stack): void {
    const { name: lab, cloud: vpc } = this.#lab.report()
    const sender = vpc && vpcInstanceOf(vpc, stack.name)
    if (vpc && sender) crossCloud(course, { lab, vpc, sender, isRouted: next.name === SWITCH }, packet)
  }

  /** Faults act on the link of the sending host, and select their receiver by the destination address. */
  #checkFaults(course: Course, { stack, packet }: Departure, next: Stack): void {
    if (stack.name === SWITCH) return
    const { hosts, faults } = this.#lab.report()
    const receiver = hosts.find(({ underlayAddress, underlayIpv6, subnet, ipv6Subnet }) =>
      [underlayAddress, underlayIpv6, subnet, ipv6Subnet].some((one) => one && covers(one, packet.destination)),
    )
    const ends = [stack.name, (receiver ?? next).name]
    const link = `the link from ${ends.join(' to ')}`
    const record = course.at('link', 'fault')
    for (const fault of faults) {
      if ('hosts' in fault && !fault.hosts.every((host) => ends.includes(host))) continue
      const details = { remedy: shellCommand('flannelette', 'lab', 'heal', fault.kind, '--name', this.#lab.name) }
      if (fault.kind === 'cut') record.stop(`${link} is cut`, details)
      if (fault.kind === 'loss') {
        record[fault.percent === 100 ? 'stop' : 'mayStop'](`${link} loses ${fault.percent} % of its packets`, details)
      }
      if (fault.kind === 'mtu' && packet.sizeBytes > fault.bytes) {
        record.stop(`${link} passes ${fault.bytes} bytes, and drops these ${packet.sizeBytes} silently`, details)
      }
    }
  }
}

function checkPort(course: Course, stack: Stack, link: LinkInfo, { sizeBytes }: ImaginedPacket): void {
  checkDevice(course, stack, link)
  if (sizeBytes <= link.mtu + VLAN_TAG_BYTES || link.linkinfo?.info_kind === 'bridge') return
  const text = `${link.ifname} has the MTU ${link.mtu}, and drops these ${sizeBytes} bytes silently`
  course.at(stack.name, 'size').stop(text, { remedy: 'give all devices of the link the same MTU' })
}

/** A port has the name of the member behind it. */
async function crossBridge(
  course: Course,
  owner: Stack,
  ends: readonly string[],
  packet: ImaginedPacket,
): Promise<null> {
  const record = course.at(owner.name, 'bridge')
  const names = ends.filter((name) => name !== owner.name)
  const ports = names.map((name) => linkNamed(owner, name))
  const bridge = linkNamed(owner, ports[0]?.master)
  for (const [index, port] of ports.entries()) {
    if (bridge === undefined || port?.master !== bridge.ifname)
      return record.stop(`${names[index]} is not on the bridge`)
    checkPort(course, owner, port, packet)
    const state = port.linkinfo?.info_slave_data?.state
    if (state !== 'forwarding') return record.stop(`the port ${port.ifname} of ${bridge.ifname} is ${state}`)
  }
  const listing = (name: ChainName) => {
    const rules = isNftLiteral(name) ? ['table', ...name.table.split(' ')] : ['ruleset']
    return {
      remedy: `read the rules: ${shellCommand('flannelette', 'lab', 'exec', owner.name, '--', 'nft', 'list', ...rules)}`,
    }
  }
  const chain = owner.ruleset.chains.find(({ devices }) => devices?.some((device) => names.includes(device)))?.name
  if (chain !== undefined)
    record.mayStop(`${chain.program} ${chain.table} ${chain.chain} may drop the frame`, listing(chain))
  if (ports.length < 2) return null
  const verdict = bridgeVerdict(owner.ruleset, { ...packet, direction: 'forward' })
  if (verdict.kind !== 'accepted' && verdict.kind !== 'unread') {
    const rule = describeRule(verdict.rule)
    if (verdict.kind === 'dropped') return record.stop(`${rule} drops the frame`, listing(verdict.rule))
    record.mayStop(`${rule} may drop the frame of this ${packet.sizeBytes}-byte packet`, listing(verdict.rule))
  }
  if (ports.every((port) => port?.linkinfo?.info_slave_data?.isolated)) return record.stop('both ports are isolated')
  const setting = `net/bridge/bridge-nf-call-${packet.family === 'ipv4' ? 'iptables' : 'ip6tables'}`
  if ((await sysctlOf(owner, setting)) === 0) return null
  const devices = { inputDevice: bridge?.ifname, outputDevice: bridge?.ifname }
  return passFirewall(course, owner, { ...packet, ...devices, direction: 'forward' })
}
