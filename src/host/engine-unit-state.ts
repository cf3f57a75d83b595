// Asks systemd about the unit that sets the network of an engine up again after each start of the daemon.
import { attempt } from './command.ts'
import type { ContainerEngine } from './container-engine.ts'
import { hasSystemd } from './has-systemd.ts'

export function engineUnitName({ program }: Pick<ContainerEngine, 'program'>): string {
  return `flannelette-${program}.service`
}

export async function isEngineUnitEnabled(engine: ContainerEngine): Promise<boolean> {
  return hasSystemd() && (await attempt(['systemctl', 'is-enabled', engineUnitName(engine)])).exitCode === 0
}

/** Resolves with whether systemd runs the daemon, now or at the next boot, and so can run the unit after it. */
export async function isDaemonService(): Promise<boolean> {
  if (!hasSystemd()) return false
  if ((await attempt(['systemctl', 'is-active', '--quiet', 'flannelette.service'])).exitCode === 0) return true
  return (await attempt(['systemctl', 'is-enabled', 'flannelette.service'])).stdout.trim() === 'enabled'
}
