// Whether the kernel forwards the packets of pods, by its settings (ip-sysctl.rst). The daemon and doctor share this verdict.

import type { IpFamily } from '../base/ip-family.ts'
import { deviceSysctl } from './sysctl.ts'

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
