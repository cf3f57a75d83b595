// What a run may change on a path that lies in a lab: the congestion control of TCP, and the rate of the link.
import { run } from '../../host/command.ts'
import { type RouteInfo, showJson } from '../../host/ip.ts'
import type { Endpoint } from '../ping.ts'
import { UNDERLAY_INTERFACE } from '../plan.ts'

export interface LabPath {
  /** The end that sends the payload: the client of iperf3, or the server of an application. */
  readonly sender: Endpoint
  readonly receiver: Endpoint
  readonly hostNamespaces: readonly string[]
  /** Holds the files of servers, and is removed with the lab. */
  readonly directory: string
}

/** The options of tc-tbf(8) for each limited link. Each queue holds 12 ms of traffic. */
const LINKS = {
  // The burst holds two super-packets.
  gigabit: ['rate', '1gbit', 'burst', '128k', 'limit', '1500k'],
  // Packets arrive one by one, as they do on a cable.
  '100mbit': ['rate', '100mbit', 'burst', '4k', 'limit', '150k'],
} as const

/**
 * Sets the congestion control of both ends, by a route to the other end. The sysctl of a namespace would accept only
 * what the machine lists in `tcp_allowed_congestion_control`.
 * @throws FlanneletteError `host-command` if the kernel lacks the algorithm
 */
export async function setCongestionControl({ sender, receiver }: LabPath, algorithm: string): Promise<void> {
  const addRoute = async ({ namespace }: Endpoint, { address }: Endpoint) => {
    const [route] = await showJson<RouteInfo>('ip', ['route', 'get', address], { namespace })
    const via = route?.gateway === undefined ? [] : ['via', route.gateway]
    await run(['ip', 'route', 'add', address, ...via, 'dev', route!.dev!, 'congctl', algorithm], { namespace })
  }
  await addRoute(sender, receiver)
  await addRoute(receiver, sender)
}

/** Runs `load` while the link is limited in each direction. @throws FlanneletteError `host-command` */
export async function onLimitedLink<T>(
  { hostNamespaces }: LabPath,
  link: keyof typeof LINKS,
  load: () => Promise<T>,
): Promise<T> {
  const root = ['dev', UNDERLAY_INTERFACE, 'root']
  const limited: string[] = []
  try {
    for (const namespace of hostNamespaces) {
      await run(['tc', 'qdisc', 'add', ...root, 'tbf', ...LINKS[link]], { namespace })
      limited.push(namespace)
    }
    return await load()
  } finally {
    for (const namespace of limited) await run(['tc', 'qdisc', 'delete', ...root], { namespace })
  }
}
