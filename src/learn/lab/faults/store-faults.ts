// Rows of the fault table for leases and the network config. A daemon writes its lease again as soon as it is gone,
// so a wrong lease lasts only while its host has no store.

import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { formatMac, type Prefix, parseIpv6Prefix, parsePrefix } from '../../../../dataplane/index.ts'
import { writeFileAtomically } from '../../../base/atomic-file.ts'
import { FlanneletteError, usageError } from '../../../base/errors.ts'
import { sh, step } from '../../../base/remedy.ts'
import { formatSubnetKey, makeLease, vxlanData } from '../../../model/lease/flannel-json.ts'
import { type Lease, type LeaseKey, leaseKey } from '../../../model/lease/lease.ts'
import { formatLeaseFile, parseLeaseFile } from '../../../model/lease/lease-file.ts'
import { LAB_BACKEND_ROWS } from '../backends.ts'
import { type Fault, hostFiles, type LabHost, labFiles, linkStore } from '../lab-state.ts'
import { labFlag } from '../plan.ts'
import type { FaultRows, FaultTarget } from './fault.ts'
import { onOneHost } from './fault.ts'

const WRONG_VNI = 2
/** 02:de:ad:00:00:00, plus the number of the host. */
const WRONG_MACS = 0x02dead000000
/** Added to the addresses of a host for those of a node that does not exist: more than a lab has hosts. */
const ABSENT_NODE = 128

export const STORE_FAULTS: FaultRows<'vni' | 'mac' | 'lease-expired' | 'lease-duplicate' | 'store-away'> = {
  vni: {
    ...onOneHost('vni', 'store'),
    about: `restart a host's daemon with a network config that has VNI ${WRONG_VNI}`,
    symptom: 'Its tunnels carry nothing. Userspace hosts drop the packets as vni-unknown, kernel hosts silently.',
    examples: [['host2', 'move a host to another overlay']],
    describe: ({ host }) => `${host}: VNI ${WRONG_VNI}`,
    check: requireVxlan,
    inject: ({ host }, lab) => {
      const { store } = labFiles(lab.name)
      const { otherStore } = hostFiles(lab.name, host)
      const config = JSON.parse(readFileSync(`${store}/config`, 'utf8'))
      config.Backend.VNI = WRONG_VNI
      mkdirSync(otherStore)
      writeFileSync(`${otherStore}/config`, JSON.stringify(config))
      symlinkSync(`${store}/subnets`, `${otherStore}/subnets`)
      linkStore(lab.name, host, otherStore)
      return lab.replaceDaemon(host)
    },
    heal: ({ host }, lab) => {
      linkStore(lab.name, host)
      rmSync(hostFiles(lab.name, host).otherStore, { recursive: true, force: true })
      return lab.replaceDaemon(host)
    },
  },
  mac: {
    ...onOneHost('mac', 'store'),
    about:
      "put a wrong VTEP MAC into a host's lease, and disconnect the host from the store so that the lease stays wrong",
    symptom: 'Peers send to the wrong MAC. A userspace host drops as inner-destination-mac, a kernel host silently.',
    examples: [['host2', 'give the peers a stale MAC']],
    describe: ({ host }) => `${host}: wrong VTEP MAC in its lease`,
    check: requireVxlan,
    inject: ({ host, mac }, lab) => alterLease(lab, host, (lease) => withMac(lease, mac ?? wrongMac(lab, host))),
    heal: ({ host }, lab) => restoreLease(lab, host),
    isSeen: ({ host, mac }, lab, observer, { store, peers }) => {
      const wrong = formatMac(mac ?? wrongMac(lab, host))
      return observer === host ? !store.reachable : peers.some(({ vtepMac }) => vtepMac === wrong)
    },
  },
  'lease-expired': {
    ...onOneHost('lease-expired', 'store'),
    about: 'disconnect a host from the store, and let its lease expire',
    symptom: 'Peers remove the host. Userspace peers drop as no-route and unknown-peer.',
    examples: [['host2', 'imitate a day without renewal']],
    describe: ({ host }) => `${host}: lease expired`,
    check: refuseInCloud,
    inject: ({ host }, lab) => alterLease(lab, host, (lease) => ({ ...lease, expiresAtMs: Date.now() - 1000 })),
    heal: ({ host }, lab) => restoreLease(lab, host),
    isSeen: ({ host }, lab, observer, { store, peers }) =>
      observer === host ? !store.reachable : peers.every(({ subnet }) => subnet !== lab.host(host).subnet),
  },
  'lease-duplicate': {
    ...onOneHost('lease-duplicate', 'store'),
    about: "write a second, newer lease for a host's subnet, of a node that does not exist",
    symptom: 'Every node reports the conflict. Peers send to the address of the newer lease.',
    examples: [['host2', 'give its subnet to two nodes']],
    describe: ({ host }) => `${host}: second lease for its subnet`,
    check: refuseInCloud,
    inject: ({ host }, lab) => {
      const { attributes, expiresAtMs, revision } = withMac(readLease(lab, host), wrongMac(lab, host))
      const publicIp = attributes.publicIp && attributes.publicIp + ABSENT_NODE
      const publicIpv6 = attributes.publicIpv6 && attributes.publicIpv6 + BigInt(ABSENT_NODE)
      const key = secondKey(lab, host)
      writeLease(lab, makeLease(key, { ...attributes, publicIp, publicIpv6 }, expiresAtMs, revision + 1))
    },
    heal: ({ host }, lab) => rmSync(leasePath(lab, secondKey(lab, host)), { force: true }),
    isSeen: ({ host }, lab, _, { leftOut }) => leftOut.some(({ subnet }) => subnet === lab.host(host).subnet),
  },
  'store-away': {
    usage: '[host]',
    about: 'make the store unreachable for all hosts, or for one',
    symptom: 'Nodes are degraded, and forward with their last tables.',
    examples: [
      ['', 'imitate an outage of etcd'],
      ['host2', 'separate one host from the store'],
    ],
    layer: 'store',
    parse: (hosts) => ({ kind: 'store-away', hosts }),
    describe: ({ hosts: [host] }) => `${host === undefined ? '' : `${host}: `}store away`,
    inject: ({ hosts }, lab) => {
      for (const host of namedOrAll(lab, hosts)) unlinkStore(lab, host)
    },
    heal: ({ hosts }, lab) => {
      for (const host of namedOrAll(lab, hosts)) linkStore(lab.name, host)
    },
    isSeen: ({ hosts }, lab, observer, { store }) =>
      namedOrAll(lab, hosts).includes(observer) ? !store.reachable : null,
  },
}

function requireVxlan({ kind }: Fault, { options }: FaultTarget): void {
  const hasTunnels = !options.directRouting || options.routed.length > 0
  if (hasTunnels && LAB_BACKEND_ROWS[options.backend].nextHop === 'vtep-mac') return
  throw usageError(
    `the fault "${kind}" needs VXLAN tunnels, and this lab uses none`,
    'Start a lab that uses neither --backend nor --direct-routing.',
  )
}

function refuseInCloud({ kind }: Fault, { options }: FaultTarget): void {
  if (LAB_BACKEND_ROWS[options.backend].cloud === null) return
  throw usageError(
    `the fault "${kind}" changes leases, but in this lab the cloud's routes decide where packets go`,
    step("Change the cloud's routes instead. The help shows how.", sh`flannelette lab route --help`),
  )
}

function namedOrAll(lab: FaultTarget, hosts: readonly string[]): readonly string[] {
  return hosts.length > 0 ? hosts : lab.hosts.map(({ name }) => name)
}

function unlinkStore(lab: FaultTarget, host: string): void {
  rmSync(hostFiles(lab.name, host).store, { force: true, recursive: true })
}

function numberOf(lab: FaultTarget, host: string): number {
  return lab.hosts.findIndex(({ name }) => name === host) + 1
}

function wrongMac(lab: FaultTarget, host: string): number {
  return WRONG_MACS + numberOf(lab, host)
}

/** A lease of a backend without MACs is returned unchanged. */
function withMac(lease: Lease, mac: number): Lease {
  const attributes = { ...lease.attributes }
  for (const name of ['backendData', 'backendV6Data'] as const)
    if (attributes[name]) attributes[name] = vxlanData(1, mac)
  return makeLease(leaseKey(lease), attributes, lease.expiresAtMs, lease.revision)
}

function keyOf({ subnet, ipv6Subnet }: LabHost): LeaseKey {
  return [parsePrefix(subnet), parseIpv6Prefix(ipv6Subnet ?? '')].filter((net) => net !== null) as [Prefix, ...Prefix[]]
}

/** Another key with the host's first subnet: it differs in the other family, as after a change to or from dual stack. */
function secondKey(lab: FaultTarget, host: string): LeaseKey {
  const [first, second] = keyOf(lab.host(host))
  if (second !== undefined) return [first]
  const number = numberOf(lab, host)
  if (typeof first.address === 'number') return [first, parseIpv6Prefix(`fd00:10:244:${number}::/64`)!]
  return [parsePrefix(`10.244.${number}.0/24`)!, first]
}

function leasePath(lab: FaultTarget, key: LeaseKey): string {
  return `${labFiles(lab.name).store}/subnets/${formatSubnetKey(key)}`
}

function readLease(lab: FaultTarget, host: string): Lease {
  const key = keyOf(lab.host(host))
  try {
    return parseLeaseFile(key, readFileSync(leasePath(lab, key), 'utf8')).lease
  } catch (cause) {
    const remedy = step(`Start the daemon of ${host}.`, sh`flannelette lab heal ${host} ${labFlag(lab.name)}`)
    throw new FlanneletteError('lab-state', `${host} has no readable lease in the store`, { remedy, cause })
  }
}

function writeLease(lab: FaultTarget, lease: Lease, path = leasePath(lab, leaseKey(lease))): void {
  writeFileAtomically(path, formatLeaseFile(lease), { mode: 0o644, durable: false })
}

function alterLease(lab: FaultTarget, host: string, alter: (lease: Lease) => Lease): void {
  unlinkStore(lab, host)
  const lease = readLease(lab, host)
  writeLease(lab, lease, hostFiles(lab.name, host).savedLease)
  writeLease(lab, alter(lease))
}

function restoreLease(lab: FaultTarget, host: string): void {
  const { savedLease } = hostFiles(lab.name, host)
  if (existsSync(savedLease)) renameSync(savedLease, leasePath(lab, keyOf(lab.host(host))))
  linkStore(lab.name, host)
}
