// Finds bridges of Docker in firewalld's zone for pods, where the remedies of releases before 0.5.0 put them. Docker then fails
// at its next start, so the host may have neither the bridge nor a packet that a rule stops.
import { existsSync } from 'node:fs'
import { attempt, isInstalled } from '../../command.ts'
import { isDockerBridge } from '../../engine-bridges.ts'
import { POD_ZONE, podZoneCommands } from './firewalld.ts'

/** After three failures systemd refuses to start Docker. Neither command disturbs a Docker that runs. */
const START_DOCKER = ["systemctl reset-failed 'docker.*'", 'systemctl start docker']

/** Resolves with none while firewalld is stopped, because Docker then uses no zone. */
export async function readMisplacedBridges(): Promise<string[]> {
  if (!existsSync(`/etc/firewalld/zones/${POD_ZONE}.xml`) || !isInstalled('firewall-cmd')) return []
  const { exitCode, stdout } = await attempt(['firewall-cmd', '--permanent', `--zone=${POD_ZONE}`, '--list-interfaces'])
  return exitCode === 0 ? stdout.split(/\s+/).filter(isDockerBridge) : []
}

/** The remedy also adds the policy without which peers would not reach a bridge outside the zone. */
export function zoneConflict(
  bridges: readonly string[],
  podNetworks: readonly string[],
): { message: string; remedy: string } {
  return {
    message: `Docker cannot start while firewalld's zone ${POD_ZONE} has ${bridges.join(' and ')} (ZONE_CONFLICT)`,
    remedy: [...podZoneCommands(bridges, podNetworks), ...START_DOCKER].join('; '),
  }
}
