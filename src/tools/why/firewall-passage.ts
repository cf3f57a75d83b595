// A short form of `why`, for a caller with many connections: the packets that the firewall of a node sees of one connection.
// The walk ends where a packet leaves the kernel, so it needs no table of the daemon.
import type { DescribedPacket } from '../../host/packet.ts'
import { passKernel } from './kernel.ts'
import { nodeScope } from './node-scope.ts'
import type { ImaginedPacket } from './packet.ts'
import { PacketPath } from './path.ts'
import { isDeparture, type Stack } from './stack.ts'
import { isOverlayDevice } from './tunnel.ts'
import { replyAlong } from './walk.ts'

/** Endpoints of a Service that are followed. */
const MAX_ENDPOINTS = 8

/** A packet is absent if a bridge switches it past the firewall, or if the path ends before it gets there. */
export interface FirewallPassage {
  readonly request: DescribedPacket | undefined
  readonly reply: DescribedPacket | undefined
}

/** Resolves with one passage for each endpoint of a Service, else with a single one. @throws FlanneletteError `host-command` */
export async function firewallPassages(stack: Stack, request: ImaginedPacket): Promise<FirewallPassage[]> {
  const first = new PacketPath()
  const passages = [await passNode(first, stack, request)]
  for (let endpointIndex = 1; endpointIndex < Math.min(first.endpoints.length, MAX_ENDPOINTS); endpointIndex++) {
    passages.push(await passNode(new PacketPath({ endpointIndex }), stack, request))
  }
  return passages
}

async function passNode(outward: PacketPath, stack: Stack, request: ImaginedPacket): Promise<FirewallPassage> {
  const scope = nodeScope(stack)
  const arrival = await scope.start(outward, request)
  const next = arrival && (await passKernel(outward, arrival))
  const back = new PacketPath({ translations: outward.translations })
  if (!outward.hasEnded) {
    const packet = replyAlong(outward, request)
    const entersTunnel = next !== null && isDeparture(next) && isOverlayDevice(stack, next.link)
    const returned = entersTunnel ? { stack, packet, inputDevice: next.link.ifname } : await scope.start(back, packet)
    if (returned !== null) await passKernel(back, returned)
  }
  return { request: outward.lastFiltered, reply: back.lastFiltered }
}
