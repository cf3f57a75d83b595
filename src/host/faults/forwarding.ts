// Whether the kernel forwards the packets of pods, by its settings (ip-sysctl.rst).

import type { IpFamily } from '../../base/ip-family.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { AFFECTS_ALL_BRIDGES, featureRemedy } from '../kernel-features.ts'
import { isBridge } from '../pod-bridge.ts'
import { type AdvertisedInterface, advertisedInterfaces } from '../router-advertisements.ts'
import type { HostSnapshot } from '../snapshot.ts'
import { deviceSysctl } from '../sysctl.ts'
import type { HostFault } from './fault.ts'
import { sysctlRemedy } from './settings.ts'

/** Returns a setting by its path below /proc/sys, without the line feed; `undefined` if there is no such setting. */
export type ReadSetting = (path: string) => string | undefined

/** The switch of all devices, and the setting by which a single device forwards without it. */
const SETTINGS = {
  ipv4: { all: 'net.ipv4.ip_forward', ofDevice: (name: string) => `net/ipv4/conf/${name}/forwarding` },
  ipv6: { all: 'net.ipv6.conf.all.forwarding', ofDevice: (name: string) => `net/ipv6/conf/${name}/force_forwarding` },
} as const

/** The devices by which the packets of pods enter this host. */
export interface IngressDevices {
  /** The overlay device, and the underlay interface where peers send without a tunnel. */
  readonly fromPeers: readonly string[]
  readonly bridges: readonly string[]
}

/** A setting that is 0 and must be 1. */
export interface ClosedSetting {
  /** As sysctl(8) names it. */
  readonly setting: string
  /** `null` for the switch of all devices. */
  readonly device: string | null
}

/** Returns the settings that stop packets of pods; `null` if the switch of all devices cannot be read. */
export function closedSettings(family: IpFamily, ingress: IngressDevices, read: ReadSetting): ClosedSetting[] | null {
  const { all, ofDevice } = SETTINGS[family]
  const value = read(all.replaceAll('.', '/'))
  if (value === undefined) return null
  const devices = [...new Set([...ingress.fromPeers, ...ingress.bridges])]
  if (value === '0') {
    const isEachOpen = ingress.bridges.length > 0 && devices.every((name) => read(ofDevice(name)) === '1')
    return isEachOpen ? [] : [{ setting: all, device: null }]
  }
  // Only IPv4 lets a device opt out; the device by which a packet enters decides.
  if (family === 'ipv6') return []
  return devices
    .filter((name) => read(ofDevice(name)) === '0')
    .map((device) => ({ setting: deviceSysctl('ipv4', device, 'forwarding'), device }))
}

type RoutingHost = Pick<HostSnapshot, 'links' | 'routes' | 'settings' | 'bootSettings'>

/** IPv6 forwarding deletes the default routes of router advertisements, unless accept_ra is set to 2 first. */
export function forwardingFault(host: RoutingHost, family: IpFamily, { setting, device }: ClosedSetting): HostFault {
  const before = family === 'ipv6' ? dependentOnAdvertisements(host).map(({ name }) => acceptAdvertisements(name)) : []
  const remedy = sysctlRemedy(host, ...before, `${setting}=1`)
  return { ...(device !== null && { device }), cause: forwardingCause({ setting, device }), remedy }
}

export function forwardingCause({ setting, device }: ClosedSetting): string {
  if (device === null) return `${setting} is 0: packets of pods are not forwarded`
  return `${setting} is 0: the interface ${device} does not forward although ip_forward is 1`
}

/** Returns the interfaces whose route or address the kernel took from advertisements. A network manager sets accept_ra to 0. */
export function dependentOnAdvertisements({ links, routes, settings }: RoutingHost): AdvertisedInterface[] {
  return advertisedInterfaces(links, routes.ipv6).filter(
    ({ name }) => settings.get(`net/ipv6/conf/${name}/accept_ra`) === '1',
  )
}

/** Returns the assignment by which a device that forwards still accepts router advertisements. */
export function acceptAdvertisements(device: string): string {
  return `${deviceSysctl('ipv6', device, 'accept_ra')}=2`
}

/** Returns `null` if br_netfilter shows the frames of all bridges to the rules for IP. */
export function bridgeNetfilterFault(
  host: RoutingHost,
  family: IpFamily,
  podBridges: readonly string[],
): HostFault | null {
  const { settings, links } = host
  const tables = family === 'ipv4' ? 'iptables' : 'ip6tables'
  const setting = `net.bridge.bridge-nf-call-${tables}`
  const value = settings.get(setting.replaceAll('.', '/'))
  if (value === '1') return null
  const forAll = steps(sysctlRemedy(host, `${setting}=1`), `Note that ${AFFECTS_ALL_BRIDGES}.`)
  if (value === undefined) {
    return {
      cause: 'the module br_netfilter is not loaded',
      remedy: steps(featureRemedy('bridge-netfilter'), forAll),
    }
  }
  const cause = `${setting} is 0`
  const hasOtherBridge = links.some((link) => isBridge(link) && !podBridges.includes(link.ifname))
  if (!hasOtherBridge || podBridges.length === 0) return { cause, remedy: forAll }
  const forEach = podBridges.map((name) =>
    step(`Pass the packets of ${name} to ${tables}.`, sh`ip link set ${name} type bridge ${`nf_call_${tables}`} 1`),
  )
  return { cause, remedy: steps(...forEach, `Setting ${setting} to 1 also works, but ${AFFECTS_ALL_BRIDGES}.`) }
}
