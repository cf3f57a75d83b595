// The peers of a node of flanneld: those of the store, or else those that the kernel's tables show.

import { samePrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { pluralize, sanitize } from '../../base/text.ts'
import type { BackendRow } from '../../config/backend-rows.ts'
import { vniIn } from '../../model/lease/flannel-json.ts'
import type { Lease } from '../../model/lease/lease.ts'
import type { DaemonStatus, PathStatus, PeerStatus } from '../../model/status/daemon-status.ts'
import { type LeaseStatus, leaseStatus } from '../../model/status/lease-status.ts'
import { ok, shownNote } from '../node/finding.ts'
import type { FlanneldFinding } from '../node/node-view.ts'
import type { Evidence, FlanneldNode } from './node.ts'
import { endOfLease, PEER_ROUTES_CHECK, type PeerEnd, PeerEntries } from './peer-entries.ts'

export interface FlanneldPeers extends Pick<DaemonStatus, 'peers' | 'leftOut'> {
  readonly findings: readonly FlanneldFinding[]
}

/** `lease` is `null` for a peer whose host is not known. */
interface Peer {
  readonly lease: (LeaseStatus & Pick<PeerStatus, 'vni'>) | null
  readonly ends: readonly { readonly end: PeerEnd; readonly entries: PeerEntries }[]
}

export function inferPeers(evidence: Evidence, node: FlanneldNode): FlanneldPeers {
  const { leases } = evidence.store
  const { backend } = node
  const tables = node.overlays.map((overlay) => new PeerEntries(evidence, overlay))
  // flanneld skips any lease of its own subnet.
  const others = (leases ?? []).filter((lease) => !samePrefix(lease.tunnels[0].subnet, node.overlays[0].subnet))
  const isUsed = ({ attributes }: Lease): boolean => !backend.isNamedInLeases || attributes.backendType === backend.type
  const known =
    leases === null
      ? tables.flatMap((entries) => peersInKernel(entries, node))
      : others.filter(isUsed).map((lease) => peerOfLease(lease, tables, node))
  const isCompared = hasComparableEntries(backend)
  const findings = isCompared ? tables.flatMap((entries) => entries.staleEntries()) : []
  const peers: PeerStatus[] = []
  for (const { lease, ends } of known) {
    const ways: PathStatus[] = []
    for (const { end, entries } of ends) {
      const fault = isCompared ? entries.faultOf(end) : null
      if (fault === null) {
        ways.push({ subnet: end.subnet, way: entries.pathTo(end), why: '' })
      } else {
        findings.push(fault)
        ways.push({ subnet: end.subnet, way: 'none', why: fault.message, remedy: fault.remedy })
      }
    }
    if (lease !== null) peers.push({ ...lease, ways, state: null, pathMtu: null, traffic: null })
  }
  const leftOut = others
    .filter((lease) => !isUsed(lease))
    .map((lease) => {
      const detail = `its backend is "${sanitize(lease.attributes.backendType)}", not ${backend.type}`
      return { ...leaseStatus(lease), reason: 'incompatible-backend', detail }
    })
  return { peers, leftOut, findings: findings.length > 0 ? findings : [summaryOf(node, peers)] }
}

function hasComparableEntries({ carrier, nextHop }: BackendRow): boolean {
  return carrier === 'routes' || nextHop === 'vtep-mac'
}

function summaryOf({ backend }: FlanneldNode, peers: readonly PeerStatus[]): FlanneldFinding {
  if (hasComparableEntries(backend))
    return { check: PEER_ROUTES_CHECK, ...ok(`the kernel has the entries of ${pluralize(peers.length, 'peer')}`) }
  return {
    check: PEER_ROUTES_CHECK,
    ...shownNote(`the tables of the backend ${backend.type} are not compared with the leases`),
  }
}

function peerOfLease(lease: Lease, tables: readonly PeerEntries[], node: FlanneldNode): Peer {
  const vni = vniIn(lease.attributes.backendData) ?? node.vni
  const ends = tables.flatMap((entries) => {
    const end = endOfLease(lease, entries.overlay)
    return end === null ? [] : [{ end, entries }]
  })
  return { lease: { ...leaseStatus(lease), ...(vni === node.vni ? {} : { vni }) }, ends }
}

/** The kernel does not show which subnets of two families belong to one node, so each counts as a peer. */
function peersInKernel(entries: PeerEntries, node: FlanneldNode): Peer[] {
  return entries.peersInKernel().map((end) => ({
    lease: end.publicIp === undefined ? null : assumedLease(node, end.subnet, end.publicIp, end.mac),
    ends: [{ end, entries }],
  }))
}

export function assumedLease(
  node: FlanneldNode,
  subnet: string,
  publicIp: string,
  mac: string | undefined,
): LeaseStatus {
  return {
    subnet,
    ipv6Subnet: familyOf(publicIp) === 'ipv6' ? subnet : null,
    publicIp,
    backendType: node.backend.type,
    vtepMac: mac ?? null,
    expiresAt: null,
    revision: 0,
  }
}
