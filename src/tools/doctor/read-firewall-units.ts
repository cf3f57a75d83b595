// Asks systemd whether the host's own firewall has loaded.
import { attempt } from '../../host/command.ts'
import { isNetworkOfSystemd } from '../../host/process.ts'

const UNITS = ['nftables', 'netfilter-persistent', 'iptables', 'ip6tables', 'ufw', 'firewalld']

/** Resolves with no unit where systemd cannot be asked, as in the sandbox of the daemon. */
export async function readFailedFirewallUnits(): Promise<string[]> {
  if (!isNetworkOfSystemd()) return []
  const names = UNITS.map((unit) => `${unit}.service`)
  const { stdout } = await attempt(['systemctl', 'list-units', '--failed', '--plain', '--no-legend', ...names])
  return stdout.match(/^\S+\.service/gm) ?? []
}
