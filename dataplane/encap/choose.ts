// Chooses the encapsulation that the settings of an engine name.
import type { Encapsulation } from './encapsulation.ts'
import { IpipEncapsulation } from './ipip.ts'
import type { TunnelName } from './overhead.ts'
import { UdpEncapsulation } from './udp.ts'
import { VxlanEncapsulation } from './vxlan.ts'

interface TunnelSettings {
  readonly encapsulation: TunnelName
  readonly vni: number
  readonly mac: number
}

export function encapsulationOf(settings: TunnelSettings): Encapsulation {
  if (settings.encapsulation === 'vxlan') return new VxlanEncapsulation(settings)
  return settings.encapsulation === 'udp' ? new UdpEncapsulation() : new IpipEncapsulation()
}
