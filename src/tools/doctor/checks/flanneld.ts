// Adapts the checks to a node of flanneld. Those of the host and the network stay as they are.
import { commandsOf } from '../../../model/status/launch.ts'
import { type Finding, oneForAllPeers } from '../../node/finding.ts'
import type { FlanneldReport } from '../../node/node-view.ts'
import type { Check, Facts } from '../facts.ts'
import { IPIP_CHECKS } from './ipip.ts'
import { SYSTEM_CHECKS } from './system.ts'
import { WIREGUARD_CHECKS } from './wireguard.ts'

/** These concern our daemon: what it needs, and what only it reports. */
const OF_OUR_DAEMON: ReadonlySet<string> = new Set([
  ...[...SYSTEM_CHECKS, ...WIREGUARD_CHECKS, ...IPIP_CHECKS].map(({ id }) => id),
  'network-namespace',
  'api-socket',
  'state-directory',
  'drops',
  'silence',
  'offenders',
  'kernel-vtep',
  'cloud-routes',
])

const PLACES = {
  device: 'tunnel',
  mac: 'tunnel',
  lease: undefined,
  route: 'route',
  neighbour: 'arp',
  fdb: 'fdb',
} as const

const ROUTE_CHECKS = ['network-route', 'route-lookup']
const PROBE_CHECKS = ['large-packets', 'source-filter', 'peer-matrix', 'peer-steps', 'peer-forwarding']

/** By check: further checks whose errors explain its findings, because flanneld does not repair what they find. */
const CAUSES: Readonly<Record<string, readonly string[]>> = {
  'port-owner': ['overlay-device'],
  'duplicate-identity': ['lease'],
  ...Object.fromEntries(
    [...ROUTE_CHECKS, ...PROBE_CHECKS].map((id) => [id, ['lease', 'peer-routes', 'overlay-device']]),
  ),
}

/** Returns `null` for a check that does not apply. Where the node view has findings for a check, they replace its own. */
export function checkForFlanneld(check: Check, report: FlanneldReport): Check | null {
  const { id, causes = [] } = check
  if (OF_OUR_DAEMON.has(id)) return null
  const evaluate = (facts: Facts): readonly Finding[] => {
    const reported = reportedFor(id, report)
    if (reported.length > 0) return reported
    // flanneld takes over the device that it has left behind, which holds the port.
    if (id === 'port-owner' && !facts.view.alive) return []
    // Without the store, the lease of the status is only an assumption.
    if (id === 'lease' && !facts.view.status?.store.reachable) return []
    const remedy = remediesOf(facts, report)[id]
    return check.evaluate(facts).map((finding) => (remedy && finding.remedy ? { ...finding, remedy } : finding))
  }
  return { ...check, causes: [...causes, ...(CAUSES[id] ?? [])], evaluate }
}

/** Peers that lack the same kind of entry share one finding. */
function reportedFor(id: string, { findings }: FlanneldReport): Finding[] {
  const each = findings
    .filter(({ check }) => check === id)
    .map(({ check, blocks, ...finding }) => {
      const key = check === 'peer-routes' && blocks ? `${blocks.at} ${finding.remedy}` : finding.message
      return { key, peer: blocks?.subnet ?? '', finding: blocks ? { ...finding, place: PLACES[blocks.at] } : finding }
    })
  return oneForAllPeers(each)
}

/** By check: the remedies in place of those that name our daemon's flags, files or repairs. */
function remediesOf({ view }: Facts, { program }: FlanneldReport): Readonly<Record<string, string>> {
  const { restart } = commandsOf(view.status?.launch)
  const iface = `start ${program} with ${program === 'k3s' ? '--flannel-iface' : '--iface'} NAME of the interface between the nodes`
  return {
    'subnet-file': `${restart}; then restart the pods created meanwhile`,
    'port-owner': `stop any other program on that port, or set another Backend.Port on all nodes; then ${restart}`,
    'duplicate-identity': `delete the lease or Node of a host that is gone; on hosts with one address, ${iface}; on clones with one MAC, renew /etc/machine-id`,
    'engine-options': 'run mk-docker-opts.sh again, then restart the container engine',
  }
}
