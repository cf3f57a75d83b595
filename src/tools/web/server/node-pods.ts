// The pods and containers that the page of a node shows.
import type { PodPort } from '../../../host/pod-ports.ts'
import { type HostSnapshot, readHost } from '../../../host/snapshot.ts'
import { isInSubnet } from '../path/lookup.ts'
import type { Pod } from '../path/network.ts'

type BridgeTables = Pick<HostSnapshot, 'fdb' | 'neighbours'>
export type PodTables = BridgeTables & Pick<HostSnapshot, 'podPorts'>

/** A reading runs a program for each pod. */
export const PODS_LIFETIME_MS = 15_000
const MAX_PODS = 250
const NO_TABLES: PodTables = { podPorts: [], fdb: [], neighbours: [] }

export async function readPodTables(): Promise<PodTables> {
  try {
    const { podPorts } = await readHost(['podPorts'])
    const areAllRead = podPorts.every(({ podLink }) => podLink !== undefined)
    return { ...(areAllRead ? NO_TABLES : await readHost(['fdb', 'neighbours'])), podPorts }
  } catch {
    // The page is of use without its pods, and doctor's verdict says why the host cannot be read.
    return NO_TABLES
  }
}

/** Returns the pods with an address in the subnets. A pod without a unique name has its address as one. */
export function podsIn(subnets: readonly string[], tables: PodTables): Pod[] {
  const pods = new Map<string, Pod>()
  for (const pod of tables.podPorts) {
    const { port, podLink } = pod
    const known = podLink === undefined ? learnedAddresses(pod, tables) : pod.addresses.map(({ local }) => local)
    const addresses = subnets.flatMap((subnet) =>
      known.filter((address) => isInSubnet(subnet, address)).map((address) => `${address}/${subnet.split('/')[1]}`),
    )
    if (addresses.length === 0) continue
    const name = pod.name === undefined || pods.has(pod.name) ? addresses[0]!.split('/')[0]! : pod.name
    const { ifname = 'eth0', address: mac = null, mtu = port.mtu } = podLink ?? {}
    const device = { name: ifname, role: 'nic', mac, mtuBytes: mtu, addresses } as const
    pods.set(name, { name, port: port.ifname, devices: [device], routes: [], neighbours: [] })
  }
  return [...pods.values()].slice(0, MAX_PODS)
}

/** A daemon lacks the capability to enter a namespace. Its bridge knows the pods that have sent in the last minutes. */
function learnedAddresses({ port }: PodPort, { fdb, neighbours }: BridgeTables): string[] {
  const macs = fdb.filter(({ ifname, state }) => ifname === port.ifname && state !== 'permanent').map(({ mac }) => mac)
  return neighbours.filter(({ dev, lladdr = '' }) => dev === port.master && macs.includes(lladdr)).map(({ dst }) => dst)
}
