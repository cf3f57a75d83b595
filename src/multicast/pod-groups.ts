// Asks the kernel of pods about a multicast group. A bridge would not do: it remembers a group for minutes after a pod has left.
import type { RouteInfo } from '../host/ip.ts'
import { listInEach } from '../host/pod-namespaces.ts'

/** An entry of `ip maddress show`. */
interface DeviceGroups {
  readonly ifname: string
  readonly maddr?: readonly { readonly address?: string }[]
}

/** The fields of `PodPort` that lead into a pod. */
interface ReadablePod {
  readonly netns: string | undefined
  readonly podLink: { readonly ifname: string } | undefined
}

/** Resolves with the pods that have joined the group on their link to the bridge. It leaves out those that cannot be read. */
export async function findListeners<Pod extends ReadablePod>(pods: readonly Pod[], group: string): Promise<Pod[]> {
  const readable = pods.filter(({ netns }) => netns !== undefined)
  const paths = readable.map(({ netns }) => netns!)
  const listings = await listInEach<DeviceGroups>(paths, '-4 maddress show')
  return readable.filter(({ podLink }, index) => {
    const device = listings[index]!.find(({ ifname }) => ifname === podLink?.ifname)
    return device?.maddr?.some(({ address }) => address === group)
  })
}

/** Resolves with the device by which a pod sends to the group; with `undefined` if it has no route. */
export async function readGroupDevice(netns: string, group: string): Promise<string | undefined> {
  const [routes] = await listInEach<RouteInfo>([netns], `route get ${group}`)
  return routes?.[0]?.dev
}
