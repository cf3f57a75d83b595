// What a machine reads about itself before a run: where the other one can reach it, and what would stop the run.
import { deviceKindBlocker } from '../../host/device-support.ts'
import { readRuleset } from '../../host/firewall/verdict/read-ruleset.ts'
import { networkOfAddress } from '../../host/flows.ts'
import { type LinkInfo, type RouteInfo, showFamilies, showJson } from '../../host/ip.ts'
import { usableAddresses } from '../../host/underlay/addresses.ts'
import { defaultRoutes, hasCarrier } from '../../host/underlay/topology.ts'
import { describeLink, describeMachine, interfaceTowards } from '../machine.ts'
import { type Arrival, CLIENT_PORTS, closedBenchPorts, serverPorts } from './closed-ports.ts'
import type { ControlEnds, MachineFacts } from './protocol.ts'

/** Interfaces of overlays, containers and Services. */
const INNER_INTERFACE = /^(lo$|flannel|cni|docker|podman|kube-|br-[0-9a-f]{12}$)/

/** @throws FlanneletteError `host-command` */
export async function readOwnFacts({ role, local, peer }: ControlEnds, controlPort: number): Promise<MachineFacts> {
  const device = await interfaceTowards(peer)
  const ports = role === 'client' ? CLIENT_PORTS : serverPorts(controlPort)
  return {
    machine: await describeMachine(),
    link: await describeLink(device),
    hasVxlan: (await deviceKindBlocker('vxlan')) === null,
    closedPorts: closedBenchPorts(ports, { local, peer, device: device.ifname }, await readRuleset()),
  }
}

/**
 * Returns one address of each interface at which a listener can be reached, that of the default route first.
 * @throws FlanneletteError `host-command`
 */
export async function arrivalsAt(listening: string): Promise<Arrival[]> {
  const links = await showJson<LinkInfo>('ip', ['address', 'show'])
  const arrival = (local: string, device: string) => ({
    local,
    device,
    underlayNetwork: networkOfAddress(local, links),
  })
  if (listening !== '::' && listening !== '0.0.0.0') {
    const holder = links.find(({ addr_info = [] }) => addr_info.some(({ local }) => local === listening))
    return [arrival(listening, holder?.ifname ?? 'lo')]
  }
  const [uplink] = defaultRoutes(await showFamilies<RouteInfo>(['route', 'show', 'default']))
  return links
    .filter((link) => hasCarrier(link) && !INNER_INTERFACE.test(link.ifname))
    .toSorted((a, b) => Number(b.ifname === uplink?.dev) - Number(a.ifname === uplink?.dev))
    .flatMap((link) => {
      const address = usableAddresses(link).find(({ family }) => family === 'inet' || listening === '::')
      return address === undefined ? [] : [arrival(address.local, link.ifname)]
    })
}
