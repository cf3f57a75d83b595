// The commands that print on real hosts what the picture of a hop shows.
import { shellCommand } from '../../../base/shell-command.ts'
import { DAEMON_TABLE_COMMAND } from '../../../tools/web/page/map/terminal.ts'
import type { Build } from './build.ts'
import { STORE_PREFIX } from './lease-story.ts'
import { type HopName, planTour } from './tour-hops.ts'

export interface HopCommand {
  /** Where the command runs. */
  readonly member: 'pod1.1' | 'host1' | 'router'
  readonly line: string
}

function on(member: HopCommand['member'], ...words: (string | number)[]): HopCommand {
  return { member, line: shellCommand(...words) }
}

/** Each command also works before the button of its hop is pressed, and then prints what the picture has by then. */
export function commandsAt(name: HopName, { hasRouter, store, tunnel }: Build): readonly HopCommand[] {
  const { port } = planTour().values
  const routes = on('host1', 'ip', 'route')
  const arp = on('host1', 'ip', 'neigh', 'show', 'dev', 'flannel.1')
  const fdb = on('host1', 'bridge', 'fdb', 'show', 'dev', 'flannel.1')
  const rows = [routes, arp, fdb]
  const packet = on('host1', 'tcpdump', '-envi', 'eth0', '-T', 'vxlan', 'udp', 'port', port)
  const leases = on('host1', 'etcdctl', 'get', '--prefix', `${STORE_PREFIX}/subnets`)
  const commands: Record<HopName, readonly HopCommand[]> = {
    pods: [on('pod1.1', 'ip', 'address')],
    bridge: [on('host1', 'bridge', 'link')],
    route: [routes],
    router: hasRouter ? [routes, on('router', 'ip', 'route')] : [routes],
    tunnel: [on('host1', 'ip', 'link', 'show', 'type', 'vxlan')],
    vtep: [routes],
    arp: [arp],
    fdb: [fdb],
    fields: [packet],
    rows,
    mtu: [on('pod1.1', 'ip', 'link', 'show', 'eth0'), on('host1', 'ip', 'link', 'show', 'eth0')],
    lease: store === 'absent' ? rows : [leases],
    etcd: [on('host1', 'etcdctl', 'endpoint', 'health')],
    outside: [on('host1', 'iptables', '-t', 'nat', '-S')],
    userspace: tunnel === 'userspace' ? [{ member: 'host1', line: DAEMON_TABLE_COMMAND }] : rows,
    summary: [leases, ...rows, packet],
  }
  return commands[name]
}
