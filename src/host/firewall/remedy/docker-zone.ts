// Finds bridges of Docker in firewalld's zone for pods, where the remedies of releases before 0.5.0 put them. At its next start
// Docker fails to load their networks, and does not try again while it runs.

import { existsSync } from 'node:fs'
import { formatPrefix, type Prefix } from '../../../../dataplane/index.ts'
import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { attempt, isInstalled } from '../../command.ts'
import { isDockerBridge } from '../../engine-bridges.ts'
import type { LinkInfo } from '../../ip.ts'
import { POD_ZONE, podZoneSteps } from './firewalld.ts'

/** Without its default bridge Docker exits, and after three such failures systemd refuses to start it. */
const RESTART_DOCKER = steps(
  step('Clear the failed starts of Docker.', sh`systemctl reset-failed 'docker.*'`),
  step('Then restart Docker.', sh`systemctl restart docker`),
)

/** Resolves with none while firewalld is stopped, because Docker then uses no zone. */
export async function readMisplacedBridges(): Promise<string[]> {
  if (!existsSync(`/etc/firewalld/zones/${POD_ZONE}.xml`) || !isInstalled('firewall-cmd')) return []
  const { exitCode, stdout } = await attempt(['firewall-cmd', '--permanent', `--zone=${POD_ZONE}`, '--list-interfaces'])
  return exitCode === 0 ? stdout.split(/\s+/).filter(isDockerBridge) : []
}

/** The remedy also adds the policy without which peers would not reach a bridge outside the zone. */
export function zoneConflict(
  bridges: readonly string[],
  carried: readonly { readonly network: Prefix }[],
  links: readonly LinkInfo[],
): { message: string; remedy: Remedy } | null {
  if (bridges.length === 0) return null
  const message = `firewalld's zone ${POD_ZONE} has ${bridges.join(' and ')}, so Docker cannot load that network when it starts (ZONE_CONFLICT)`
  const networks = carried.map(({ network }) => formatPrefix(network))
  const leaveZone = podZoneSteps(bridges, networks)
  // A running container proves that Docker has loaded the network.
  const isLoaded = bridges.every((bridge) => links.some(({ master }) => master === bridge))
  if (isLoaded) return { message, remedy: leaveZone }
  return {
    message: `${message}; the repair restarts Docker, which stops its other containers`,
    remedy: steps(leaveZone, RESTART_DOCKER),
  }
}
