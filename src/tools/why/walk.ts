// Follows an imagined packet and its reply from stack to stack, until they arrive, are stopped, or leave what can be read.

import { Course, type EndpointChoice } from './course.ts'
import { judge, type Verdict } from './judge.ts'
import { checkDevice, checkReceiver, passKernel } from './kernel.ts'
import { enterOverlay } from './overlay.ts'
import { type ImaginedPacket, replyTo } from './packet.ts'
import { type Departure, isDeparture, type Position } from './position.ts'
import { isOverlayDevice } from './tunnel.ts'

/** The part of the network that can be read: one node, or a whole lab. Both methods record why they return `null`. */
export interface Scope {
  /** Returns where the packet is first seen. */
  start(course: Course, packet: ImaginedPacket): Promise<Position | null>
  /** Returns the packet at the other end of a link. */
  cross(course: Course, departure: Departure): Promise<Position | null>
}

export interface WhyAnswer extends Verdict {
  /** The reply is followed only if the request may arrive. */
  readonly legs: readonly WhyLeg[]
  /** Present if the request may get one of several destinations, as for a Service. */
  readonly endpoints?: EndpointChoice
}

export interface WhyLeg extends Pick<Course, 'decisions' | 'frame'> {
  readonly name: 'request' | 'reply'
  readonly packet: ImaginedPacket
}

/** Sends no packet. @throws FlanneletteError `host-command`, `not-permitted`, `daemon-unreachable` */
export async function answerWhy(scope: Scope, request: ImaginedPacket): Promise<WhyAnswer> {
  const outward = new Course()
  const legs = [await followLeg(outward, scope, 'request', request)]
  if (!outward.hasEnded) {
    const { source, destination, destinationPort } = outward.translations.at(-1)?.after ?? request
    const received = { ...request, source, destination, ...(destinationPort === undefined ? {} : { destinationPort }) }
    legs.push(await followLeg(new Course(outward.translations), scope, 'reply', replyTo(received), request))
  }
  return { ...judge(legs), legs, ...(outward.endpoints === null ? {} : { endpoints: outward.endpoints }) }
}

/** @param request for a reply, the packet as it was sent */
async function followLeg(
  course: Course,
  scope: Scope,
  name: WhyLeg['name'],
  packet: ImaginedPacket,
  request?: ImaginedPacket,
): Promise<WhyLeg> {
  const arrival = await follow(course, scope, await scope.start(course, packet), [])
  if (arrival !== null && request !== undefined) checkReplySource(course, arrival, request)
  if (arrival !== null) await checkReceiver(course, arrival)
  return { name, packet, decisions: course.decisions, frame: course.frame }
}

/** A reply that has missed the host which translated its request belongs to no connection of the sender. */
function checkReplySource(course: Course, { stack, packet }: Position, { destination }: ImaginedPacket): void {
  if (packet.source === destination) return
  course.at(stack.name, 'deliver').stop(`the reply comes from ${packet.source}, not from ${destination}`, {
    remedy: 'masquerade the request where its destination is translated, so that the reply returns through that host',
  })
}

/** Returns the packet in the stack that has its destination address. `visited` holds its earlier positions. */
async function follow(
  course: Course,
  scope: Scope,
  position: Position | null,
  visited: readonly string[],
): Promise<Position | null> {
  if (position === null || course.hasEnded) return null
  const { stack, packet, inputDevice } = position
  const key = `${stack.name} ${inputDevice} ${packet.destination}`
  if (visited.includes(key)) {
    const remedy = 'correct one of the routes on its path'
    return course.at(stack.name, 'route').stop(`the packet to ${packet.destination} is in a routing loop`, { remedy })
  }
  const onward = (next: Position | null) => follow(course, scope, next, [...visited, key])
  const departure = await passKernel(course, position)
  if (departure === null || !isDeparture(departure)) return departure
  checkDevice(course, stack, departure.link)
  if (!isOverlayDevice(stack, departure.link)) return onward(await scope.cross(course, departure))
  const sent = await enterOverlay(course, departure)
  const arrival = sent && (await onward({ stack, packet: sent.outer, boundDevice: sent.boundDevice }))
  return onward(sent && arrival && sent.leave(course, arrival.stack))
}
