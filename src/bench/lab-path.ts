// What a run may change on a path that lies in a lab: the congestion control of TCP, and the rate of the link.

import { FlanneletteError } from '../base/errors.ts'
import { sh, step } from '../base/remedy.ts'
import { attempt, commandFailure, run } from '../host/command.ts'
import { type RouteInfo, showJson } from '../host/ip.ts'
import type { Endpoint } from '../learn/lab/ping.ts'
import { UNDERLAY_INTERFACE } from '../learn/lab/plan.ts'

export interface LabPath {
  /** The end that sends the payload: the client of iperf3, or the server of an application. */
  readonly sender: Endpoint
  readonly receiver: Endpoint
  readonly hostNamespaces: readonly string[]
  /** Holds the files of servers, and is removed with the lab. */
  readonly directory: string
}

interface LimitedLink {
  /** The root qdisc, and its options. */
  readonly root: readonly [kind: string, ...options: string[]]
  /** What tc adds below the root, each with its type of object first. */
  readonly children?: readonly (readonly [object: 'class' | 'qdisc', ...options: string[]])[]
}

const LINKS = {
  // The burst holds two super-packets, and the queue 12 ms of traffic.
  gigabit: { root: ['tbf', 'rate', '1gbit', 'burst', '128k', 'limit', '1500k'] },
  // Packets arrive one by one, as they do on a cable. The queue holds 12 ms of traffic.
  '100mbit': { root: ['tbf', 'rate', '100mbit', 'burst', '4k', 'limit', '150k'] },
  // A card with pfifo_fast, whose queue counts a super-packet as one packet. tbf would segment it first; HTB does not.
  '100mbit-fifo': {
    root: ['htb', 'default', '1'],
    children: [
      ['class', 'parent', '1:', 'classid', '1:1', 'htb', 'rate', '100mbit', 'quantum', '1514'],
      ['qdisc', 'parent', '1:1', 'pfifo', 'limit', '1000'],
    ],
  },
} as const satisfies Record<string, LimitedLink>

/** What tc prints for a qdisc that the kernel lacks. Old kernels return ENOENT without a message. */
const UNKNOWN_QDISC = /qdisc (kind is unknown|not found)|RTNETLINK answers: No such file or directory/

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
  const { root, children = [] }: LimitedLink = LINKS[link]
  const limited: string[] = []
  try {
    for (const namespace of hostNamespaces) {
      await addRootQdisc(namespace, root)
      limited.push(namespace)
      for (const [object, ...options] of children) {
        await run(['tc', object, 'add', 'dev', UNDERLAY_INTERFACE, ...options], { namespace })
      }
    }
    return await load()
  } finally {
    for (const namespace of limited) {
      await run(['tc', 'qdisc', 'delete', 'dev', UNDERLAY_INTERFACE, 'root'], { namespace })
    }
  }
}

async function addRootQdisc(namespace: string, [kind, ...options]: LimitedLink['root']): Promise<void> {
  const argv = ['tc', 'qdisc', 'add', 'dev', UNDERLAY_INTERFACE, 'root', 'handle', '1:', kind, ...options]
  const result = await attempt(argv, { namespace })
  if (result.exitCode === 0) return
  if (!UNKNOWN_QDISC.test(result.stderr)) throw commandFailure(argv, result, namespace)
  const option = `CONFIG_NET_SCH_${kind.toUpperCase()}`
  throw new FlanneletteError('host-command', `cannot limit the link: this kernel has no ${kind} qdisc (${option})`, {
    remedy: step('Load the kernel module, or choose other measures with --measure.', sh`modprobe ${`sch_${kind}`}`),
  })
}
