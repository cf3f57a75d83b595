// Chooses the encapsulation that the settings of an engine name.
import type { Encapsulation } from './encapsulation.ts'
import { IpipEncapsulation } from './ipip.ts'
import type { TunnelName } from './overhead.ts'
import { UdpEncapsulation } from './udp.ts'
import { VxlanEncapsulation } from './vxlan.ts'

export interface TunnelSettings {
  readonly encapsulation: TunnelName
  readonly vni: number
  readonly mac: number
}

const MAKERS: Readonly<Record<TunnelName, (settings: TunnelSettings) => Encapsulation>> = {
  vxlan: (settings) => new VxlanEncapsulation(settings),
  udp: () => new UdpEncapsulation(),
  ipip: () => new IpipEncapsulation(),
}

export function encapsulationOf(settings: TunnelSettings): Encapsulation {
  return MAKERS[settings.encapsulation](settings)
}
