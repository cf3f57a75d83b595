// Chooses the encapsulation that the settings of an engine name.
import type { DataplaneSettings } from '../settings.ts'
import type { Encapsulation } from './encapsulation.ts'
import { IpipEncapsulation } from './ipip.ts'
import { UdpEncapsulation } from './udp.ts'
import { VxlanEncapsulation } from './vxlan.ts'

export function encapsulationOf(settings: Pick<DataplaneSettings, 'encapsulation' | 'vni' | 'mac'>): Encapsulation {
  if (settings.encapsulation === 'vxlan') return new VxlanEncapsulation(settings)
  return settings.encapsulation === 'udp' ? new UdpEncapsulation() : new IpipEncapsulation()
}
