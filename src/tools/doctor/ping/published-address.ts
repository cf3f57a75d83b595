// Signs that a peer is silent because the address in its lease is wrong, which no route or firewall rule would mend.
import { isIP } from 'node:net'
import { parseIpAddress } from '../../../../dataplane/index.ts'
import { duplicateAddressFault } from '../../../host/faults/devices.ts'
import { readHost } from '../../../host/snapshot.ts'
import type { DaemonStatus } from '../../../model/status/daemon-status.ts'
import { hasPublicAddress } from '../../../model/status/lease-status.ts'
import { PUBLISH_STORE_ADDRESS } from '../../../model/status/setup-remedies.ts'
import type { Path } from '../../node/path.ts'
import { peerAddressFinding, pingNodeAddresses } from '../node-addresses.ts'
import type { PingRun } from './ping-run.ts'
import { outcome, type StepVerdict } from './step-verdict.ts'

/** Returns the outcome of the underlay step, with other advice if the peer's address is in doubt. */
export async function withAddressRemedy(
  found: StepVerdict,
  path: Path,
  status: DaemonStatus,
  run: PingRun,
): Promise<StepVerdict> {
  const { publicIp } = path
  const address = parseIpAddress(publicIp)
  // This host has answered the probe itself. WireGuard may still work, because it learns the address of a peer.
  if (address !== null && run.probes.isOwnAddress(address) && (await run.vtep(path)).received === 0) {
    const { cause, remedy } = sharedAddressFault(publicIp, status)
    return outcome('bad', cause, remedy)
  }
  const isSilent = found.verdict === 'bad' && found.averageMs === null
  const doubt = isSilent ? (firstHostDoubt(publicIp, status) ?? (await nodeAddressDoubt(publicIp, status))) : null
  return doubt === null ? found : { ...found, next: `${doubt}. Otherwise ${found.next}` }
}

async function nodeAddressDoubt(publicIp: string, { peers, lease, launch }: DaemonStatus): Promise<string | null> {
  const peer = peers.find((node) => node.publicIp === publicIp)
  if (peer?.nodeAddresses === undefined || lease === null) return null
  const [{ links }, answering] = await Promise.all([readHost(['links']), pingNodeAddresses([peer])])
  const finding = peerAddressFinding(peer, { links, answering, own: lease, program: launch?.program })
  return finding && `${finding.message}: ${finding.remedy}`
}

/** For a peer that publishes an address of this host, as the guests of Vagrant do. */
export function sharedAddressFault(
  publicIp: string,
  { setupRole, launch }: DaemonStatus,
  device?: string,
): { cause: string; remedy: string } {
  const command =
    setupRole === undefined
      ? `start ${launch?.program ?? 'its daemon'} with ${launch?.program === 'k3s' ? '--flannel-iface' : '--iface'} NAME`
      : 'run there flannelette init --iface NAME, or join --iface NAME if it has joined'
  const { cause, remedy } = duplicateAddressFault(publicIp, 'a peer', device)
  return { cause, remedy: `${remedy}; otherwise that peer publishes the wrong address, so ${command}` }
}

/** A lease does not say whether it is the first host's, so this compares the peers with the addresses of the store. */
export function firstHostDoubt(publicIp: string, { store, peers, lease, setupRole }: DaemonStatus): string | null {
  if (setupRole !== 'joined') return null
  const servers = [...store.name.matchAll(/https:\/\/([\w.-]+):/g)].map(([, host]) => host!)
  if (!store.reachable) {
    if (!servers.includes(publicIp)) return null
    return 'the store at this address is silent too; if the first host has moved, run here: flannelette join ADDRESS'
  }
  const nodes = lease === null ? peers : [lease, ...peers]
  const unpublished = servers.find((server) => !nodes.some((node) => hasPublicAddress(node, server)))
  // A name may stand for the published address.
  if (unpublished === undefined || isIP(unpublished) === 0) return null
  return `this host reaches the store at ${unpublished}; if this peer is the first host, it publishes the wrong address: ${PUBLISH_STORE_ADDRESS}`
}
