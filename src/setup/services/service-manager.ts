// Chooses what runs the services of a host.
import type { Clock } from '../../base/clock.ts'
import { Foreground } from './foreground.ts'
import type { ServiceManager } from './service.ts'
import { SystemdServices } from './systemd.ts'

export function serviceManager(name: 'systemd' | 'foreground', clock: Clock): ServiceManager {
  return name === 'systemd' ? new SystemdServices(clock) : new Foreground(clock)
}
