// What a backend costs, for the comparison of backends: read off the path of a packet, so it agrees with the picture.
import type { HopHeader } from '../../tools/why/hops/hop.ts'
import type { Trip } from './trip.ts'

export interface Figures {
  /** Of the request, as it leaves the sending host. */
  readonly headers: readonly HopHeader[]
  /** Bytes that the tunnel adds. */
  readonly overheadBytes: number
  /** Of the sending pod. */
  readonly mtuBytes: number
  /** Number of times that the request passes from the kernel to a program, or back. */
  readonly crossings: number
}

/** Returns `null` unless the request goes from a pod to the underlay. */
export function figuresOf({ network, ways: [request] }: Trip): Figures | null {
  const { stops, from } = request!
  const headers = stops.find(({ place }) => place === 'nic')?.headers
  const pod = network.hosts.flatMap(({ pods }) => pods).find(({ name }) => name === from)
  if (headers === undefined || pod === undefined) return null
  const isInProgram = stops.map(({ space }) => space === 'userspace')
  return {
    headers,
    overheadBytes: headers.reduce((sum, { part, bytes }) => sum + (part === 'tunnel' ? bytes : 0), 0),
    mtuBytes: pod.devices[0]!.mtuBytes,
    crossings: isInProgram.filter((isIn, index) => index > 0 && isIn !== isInProgram[index - 1]).length,
  }
}
