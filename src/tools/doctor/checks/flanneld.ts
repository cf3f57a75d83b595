// Adapts the checks to a node of flanneld. Those of the host and the network stay as they are.

import { type Remedy, remedyText, steps } from '../../../base/remedy.ts'
import { launchStep } from '../../../model/status/launch.ts'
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
      const key = check === 'peer-routes' && blocks ? `${blocks.at} ${remedyText(finding.remedy)}` : finding.message
      return { key, peer: blocks?.subnet ?? '', finding: blocks ? { ...finding, place: PLACES[blocks.at] } : finding }
    })
  return oneForAllPeers(each)
}

/** By check: the remedies in place of those that name our daemon's flags, files or repairs. */
function remediesOf({ view }: Facts, { program }: FlanneldReport): Readonly<Record<string, Remedy>> {
  const restart = launchStep(`Restart ${program}.`, 'restart', view.status?.launch)
  const flag = program === 'k3s' ? '--flannel-iface' : '--iface'
  return {
    'subnet-file': steps(restart, 'Then restart the pods that were created in the meantime.'),
    'port-owner': steps('Stop any other program on that port, or set a different Backend.Port on all nodes.', restart),
    'duplicate-identity': steps(
      'If one of the hosts is gone, delete its lease or Node.',
      `If the hosts share one address, start ${program} with ${flag}, and name the interface that connects the nodes.`,
      'If the hosts are clones with the same MAC, give each a new /etc/machine-id.',
    ),
    'engine-options': 'Run your mk-docker-opts.sh call again, and then restart the container engine.',
  }
}
