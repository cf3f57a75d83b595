// Compares flanneld's process, device and settings with the lease and the config in its store.
import { containsPrefix, formatAddress, formatMac, formatPrefix, samePrefix } from '../../../dataplane/index.ts'
import { prefixed, type Remedy, steps } from '../../base/remedy.ts'
import { bringUp } from '../../host/faults/fault.ts'
import { holderOf, tunnelFor } from '../../model/lease/lease.ts'
import { hasOnlyOptions } from '../../model/state/options-in-subnet-file.ts'
import { launchStep } from '../../model/status/launch.ts'
import { error, type Finding, ok, unreadable, warning } from '../node/finding.ts'
import type { FlanneldFinding } from '../node/node-view.ts'
import { crashFinding } from '../node/pod-crash.ts'
import { addressesOfLink, type Evidence, type FamilyOverlay, type FlanneldNode } from './node.ts'
import { pluginProblem } from './plugin-reading.ts'

/** VirtualBox and QEMU give this address to the NAT interface of every guest. */
const NAT_GUEST_ADDRESS = '10.0.2.15'

export function ownFindings(evidence: Evidence, node: FlanneldNode | null): FlanneldFinding[] {
  const ofProcess = [processFinding(evidence, node), ...storeFindings(evidence), ...subnetFileFindings(evidence)]
  if (node === null) return ofProcess
  return [
    ...ofProcess,
    ...node.overlays.flatMap((overlay) => leaseFindings(evidence, node, overlay)),
    ...node.overlays.flatMap((overlay) => deviceFindings(evidence, overlay)),
    ...configFindings(evidence, node),
  ]
}

function processFinding({ settings, store, crash }: Evidence, node: FlanneldNode | null): FlanneldFinding {
  const { pid, launch, subnetFile } = settings
  const check = 'daemon'
  if (crash && (pid === null || node === null)) return { check, ...crashFinding(crash) }
  if (node === null) {
    const message = `${launch.program} ${pid === null ? 'does not run, and' : 'runs, but'} has written no subnet to ${subnetFile}`
    const needs = `To start, ${launch.program} needs its store (etcd or the Kubernetes API) and a network config, and before 0.29 the module br_netfilter. On Kubernetes, it also needs a podCIDR inside Network.`
    return { check, ...error(message, steps(needs, launchStep('Read its log to see what is missing.', 'log', launch))) }
  }
  if (pid !== null) return { check, ...ok(`${launch.program} (pid ${pid}) runs the backend ${node.backend.type}`) }
  // flanneld ends when its lease is deleted.
  const causes = store.leases !== null && node.lease === null ? ['lease'] : []
  const message = `${launch.program} does not run, so this node does not follow changes of its peers`
  const remedy = steps(
    launchStep(`Read the log to see why ${launch.program} exited.`, 'log', launch),
    launchStep(`Then start ${launch.program}.`, 'start', launch),
  )
  return { check, causes, ...error(message, remedy) }
}

export function restartRemedy(launch: Evidence['settings']['launch']): Remedy {
  return launchStep(`Restart ${launch.program} on this node.`, 'restart', launch)
}

function storeFindings({ store }: Evidence): FlanneldFinding[] {
  if (store.leases !== null) return []
  const message = `whether routes, ARP and FDB agree with the leases: ${store.problem}`
  const remedy =
    'Check that the store responds. To tell doctor where the store is, set FLANNELD_KUBECONFIG_FILE or FLANNELD_ETCD_ENDPOINTS.'
  return [{ check: 'store', ...unreadable(message, remedy) }]
}

/** Docker's options alone are no input of the CNI plugin. */
function subnetFileFindings({ settings, subnetBytes, subnetText }: Evidence): FlanneldFinding[] {
  const problem = subnetBytes && !hasOnlyOptions(subnetText) ? pluginProblem(subnetBytes) : null
  if (problem === null) return []
  const { subnetFile, launch } = settings
  const remedy = launchStep(`Restart ${launch.program}, which writes the file again.`, 'restart', launch)
  const effect = problem.isRefused ? `refuses ${subnetFile}, so no pod can start` : `misreads ${subnetFile}`
  return [{ check: 'subnet-file', ...error(`flannel's CNI plugin ${effect}: ${problem.cause}`, remedy) }]
}

function leaseFindings(evidence: Evidence, node: FlanneldNode, overlay: FamilyOverlay): FlanneldFinding[] {
  const { network, subnet } = overlay
  const fault = node.lease === null ? missingOwnLease(evidence, overlay) : wrongMac(evidence, node, overlay)
  const blocks = { subnet: formatPrefix(network), at: node.lease === null ? 'lease' : 'mac' } as const
  if (fault !== null) return [{ check: 'lease', ...fault, blocks }]
  if (containsPrefix(network, subnet)) return []
  const message = `this node's subnet ${formatPrefix(subnet)} lies outside flannel's network ${formatPrefix(network)}`
  const remedy = "Set the network in net-conf.json to the cluster's --cluster-cidr, and restart flanneld on all nodes."
  return [{ check: 'lease', ...error(message, remedy) }]
}

function missingOwnLease({ store, settings }: Evidence, { subnet }: FamilyOverlay): Finding | null {
  if (store.leases === null) return null
  const remedy = steps(
    restartRemedy(settings.launch),
    'If the node then gets a different subnet, create its pods again.',
  )
  const rival = store.leases.find(({ tunnels }) => tunnels.some((tunnel) => samePrefix(tunnel.subnet, subnet)))
  const own = `this node's subnet ${formatPrefix(subnet)}`
  if (rival === undefined) return error(`the store has no lease for ${own}, so peers have no route to it`, remedy)
  return error(`the store has leased ${own} to ${holderOf(rival)}, so peers send its packets there`, remedy)
}

function wrongMac({ settings }: Evidence, { lease }: FlanneldNode, overlay: FamilyOverlay): Finding | null {
  const { family, device, link, underlayAddress } = overlay
  const mac = (lease && tunnelFor(lease, family)?.vtepMac) ?? null
  if (mac === null || link === undefined || link.address === formatMac(mac)) return null
  // In etcd, flanneld takes any lease with its public address for its own.
  if (underlayAddress === NAT_GUEST_ADDRESS && lease?.nodeName === undefined) {
    const message = `this node publishes ${underlayAddress}, which every guest of VirtualBox or QEMU has, and its lease has the MAC of another device`
    return error(message, 'On each node, start flanneld with --iface, and name the interface that connects the nodes.')
  }
  const message = `${device} has the MAC ${link.address}, but peers send to ${formatMac(mac)}, which is in this node's lease`
  const lasting =
    'If that returns after a boot, set MACAddressPolicy=none for flannel* in a .link file of systemd-udevd. If it returns sooner, look for another host with the same public address or Node name.'
  return error(message, steps(restartRemedy(settings.launch), lasting))
}

function deviceFindings({ settings }: Evidence, { device, link, subnet, network }: FamilyOverlay): FlanneldFinding[] {
  if (device === '') return []
  const check = 'overlay-device'
  const restart = restartRemedy(settings.launch)
  const blocks = { subnet: formatPrefix(network), at: 'device' } as const
  if (link === undefined) return [{ check, blocks, ...error(`the overlay device ${device} is gone`, restart) }]
  if (!link.flags.includes('UP')) {
    const remedy = steps(bringUp(device), prefixed('To restore its routes, ', restart))
    return [{ check, blocks, ...error(`${device} is down`, remedy) }]
  }
  const address = formatAddress(subnet.address)
  if (addressesOfLink(link).includes(address)) return []
  return [{ check, ...error(`${device} has lost its address ${address}`, restart) }]
}

/** With `--flannel-conf`, k3s leaves an unused config in its directory. */
function configFindings({ settings, store }: Evidence, node: FlanneldNode): FlanneldFinding[] {
  const { configured, overlays } = node
  if (configured === null || settings.launch.program === 'k3s') return []
  const networks = overlays.map(({ family, network }) => {
    return ['network', formatPrefix(network), formatPrefix(store.config?.[family]?.network ?? network)]
  })
  const changed = [
    ['backend', node.backend.type, configured.type],
    ['VNI', node.vni, configured.vni],
    ['port', node.port, configured.port],
    ...networks,
  ].find(([, used, wanted]) => used !== wanted)
  if (changed === undefined) return []
  const [name, used, wanted] = changed
  const message = `this node uses the ${name} ${used}, but the network config has ${wanted}`
  const remedy =
    'Restart flanneld on all nodes, because it reads the config only at startup. Or undo the change to the network config.'
  return [{ check: 'daemon', ...warning(message, remedy) }]
}
